package config

import (
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

const quotes = `"'`

// unquote removes white space and one pair of quotes from around a value.
// docker --env-file passes both on unchanged.
func unquote(text string) string {
	text = strings.TrimSpace(text)

	last := len(text) - 1
	if last > 0 && text[0] == text[last] && strings.ContainsAny(text[:1], quotes) {
		return strings.TrimSpace(text[1:last])
	}
	return text
}

// inQuotationMarks also detects the typographic quotes that editors put in place of straight ones.
func inQuotationMarks(text string) bool {
	first, size := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text[size:])
	return unicode.Is(unicode.Quotation_Mark, first) && unicode.Is(unicode.Quotation_Mark, last)
}

var listSeparator = regexp.MustCompile(`\s*[,\r\n]\s*`)

// splitList splits at commas and line breaks, and allows a trailing comma.
func splitList(text string) []string {
	items := listSeparator.Split(strings.TrimSuffix(text, ","), -1)
	for i, item := range items {
		items[i] = strings.Trim(item, quotes+" \t")
	}
	return items
}

var leadingZero = regexp.MustCompile(`^0[0-9_]*[1-9]`)

// parseInt accepts Go's integer syntax, such as 0x10 and 1_000. It rejects 010,
// which could mean 8 or 10.
func parseInt(text string) (int, error) {
	if leadingZero.MatchString(text) {
		return 0, fmt.Errorf("%q has a leading zero; write %s, or 0o%[2]s for octal", text, strings.TrimLeft(text, "0_"))
	}

	n, err := strconv.ParseInt(text, 0, 0)
	if err != nil {
		return 0, fmt.Errorf("%q is not an integer", text)
	}
	return int(n), nil
}

func parseLogLevel(text string) (slog.Level, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(text)); err != nil {
		return 0, fmt.Errorf("%q is not one of debug, info, warn, error", text)
	}
	return level, nil
}

func parseAcceptedCheck(text string) (string, error) {
	if !slices.Contains(diagnosis.AcceptableChecks, text) {
		return "", fmt.Errorf("%q is not one of %s", text, strings.Join(diagnosis.AcceptableChecks, ", "))
	}
	return text, nil
}

package config

import (
	"errors"
	"regexp"
	"strings"
	"unicode/utf8"
)

// A settings file is often shared with sh, systemd or Compose, whose parsers disagree. If one of
// them read another key prefix, a lock would have two holders. This grammar therefore refuses what
// sh would assign differently. It accepts two forms that are no assignment in sh, but mean the same
// to the others: spaces, as in "A = 1h 30m", and & in a URL's query.

const (
	quotedText = `'[^']*'|"(?:[^"\\$\x60]|\\["\\$\x60])*"` // \x60 is a backtick
	lineEnd    = `(?:[ \t]+#.*|[ \t]*)$`

	// beforeOurName has the ways in which shells, Dockerfiles and systemd units set a variable.
	beforeOurName = `(?:export|unset|setenv|env)\s+|export\b[^#]*\s['"]|(?-i:Environment)=['"]?|\$env:|:\s+"?\$\{`
)

var (
	// ourLine matches a line that starts with one of our names, also in another syntax, or that
	// assigns one outside quotes and comments. Ignoring such a line would lose a setting.
	ourLine = regexp.MustCompile(`(?i)^\s*(?:` + beforeOurName + `)?` + Prefix +
		`|^(?:['"]|(?:'[^']*'|"(?:[^"\\]|\\.)*"|[^\s#]#|[^'"#])*[\s;&[:^ascii:]])` + Prefix + `\w+['"]?\s*=`)

	assignment   = regexp.MustCompile(`^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=(.*)$`)
	exportOfName = regexp.MustCompile(`^[ \t]*export[ \t]+\w+=[^'"#]*[ \t]['"]*[A-Za-z_][\w'"]*(?:=.*)?` + lineEnd)
	quotedValue  = regexp.MustCompile(`^[ \t]*((?:` + quotedText + `)+)` + lineEnd)
	quotedPart   = regexp.MustCompile(quotedText)
	escape       = regexp.MustCompile(`\\(.)`)
	comment      = regexp.MustCompile(`[ \t]#.*`)
	paddedBase64 = regexp.MustCompile(`^[ \t]+([[:alnum:]]+==?)` + lineEnd)
)

const (
	useSingleQuotes = "put the whole value in single quotes"
	secondVariable  = "it has a second variable; give each its own line, or " + useSingleQuotes
)

// refusals lists what a value must not have outside quotes.
var refusals = []struct {
	pattern *regexp.Regexp
	cause   string
}{
	{regexp.MustCompile(`[ \t;]\w+[ \t]*=`), secondVariable},
	{regexp.MustCompile(`[$\x60]`), "it has a $ or a backtick, which a shell would expand; write the value itself, in single quotes"},
	{regexp.MustCompile(`#`), "it has a # without a space before it; " + useSingleQuotes + ", or a space before a comment"},
	{regexp.MustCompile(`\\`), "it has a backslash; " + useSingleQuotes},
	{regexp.MustCompile(`[;|<>]|^[^?]*&|&\W|&$`), "it has a ; & | < or > outside quotes, at which a shell ends the value; remove that, or " + useSingleQuotes},
	{regexp.MustCompile(`^[ \t]*[~(]|:~|\{.*(?:,|\.\.).*\}`), "it has a ~, a ( or braces, which a shell would interpret; write the value itself, in single quotes"},
	{regexp.MustCompile(`['"]`), `its quotes do not enclose the whole value on one line; put a value with an apostrophe in double quotes, as in "it's"`},
}

// parseLine returns the setting on a line of the settings file. The name is empty for a comment
// and for another program's line. The error contains no part of the line.
func parseLine(line string) (name, value string, err error) {
	if strings.HasPrefix(strings.TrimSpace(line), ";") || !ourLine.MatchString(line) {
		return "", "", nil
	}

	match := assignment.FindStringSubmatch(line)
	if match == nil || !strings.HasPrefix(strings.ToUpper(match[1]), Prefix) {
		return "", "", errors.New("write NAME='VALUE' on its own line, with nothing but export before it")
	}

	name = match[1]
	switch {
	case exportOfName.MatchString(line):
		return "", "", errors.New(secondVariable)
	case name != strings.ToUpper(name):
		return "", "", errors.New("write the name in upper case")
	}

	// After a space, such a password looks like a second variable.
	if password := paddedBase64.FindStringSubmatch(match[2]); password != nil && strings.HasSuffix(name, "_PASSWORD") {
		return name, password[1], nil
	}

	value, err = parseValue(match[2])
	if !utf8.ValidString(value) {
		return "", "", errors.New("save the file as UTF-8")
	}
	return name, value, err
}

// parseValue parses the text after the equals sign.
func parseValue(text string) (string, error) {
	if match := quotedValue.FindStringSubmatch(text); match != nil {
		return quotedPart.ReplaceAllStringFunc(match[1], removeQuotes), nil
	}

	// A text with quotes is refused in any case. Without their content, it shows the cause.
	text = comment.ReplaceAllString(quotedPart.ReplaceAllString(text, "''"), "")
	for _, refusal := range refusals {
		if refusal.pattern.MatchString(text) {
			return "", errors.New(refusal.cause)
		}
	}

	value := strings.Trim(text, " \t")
	if value != strings.TrimSpace(value) {
		return "", errors.New("its value starts or ends with an invisible character, such as a no-break space; remove that")
	}
	return value, nil
}

func removeQuotes(part string) string {
	content := part[1 : len(part)-1]
	if part[0] == '"' {
		return escape.ReplaceAllString(content, "$1")
	}
	return content
}

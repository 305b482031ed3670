package config

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/go-envparse"

	"github.com/locksidecar/locksidecar/internal/base/textfile"
)

// fileVariables are those of the settings file. They stay out of the process's environment,
// which a job's command inherits.
var fileVariables map[string]string

var (
	lineEnds      = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	ourAssignment = regexp.MustCompile(Prefix + `\w+\s*=`)
	lineStart     = regexp.MustCompile(`(?m)^\s*(?:export )?(\w+)[ \t]*=(?:([ \t]+)\w)?`)
	anyAssignment = regexp.MustCompile(`[\s;]\w+\s*=`)
	urlUserInfo   = regexp.MustCompile(`://[^/@\s]*@`)
)

// ReadEnvFile reads a settings file, whose variables then override the environment for [Load]
// and [Getenv]. Call it before those. The error contains no part of a value.
func ReadEnvFile(path string) error {
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}

	text = lineEnds.Replace(text)
	variables, err := envparse.Parse(strings.NewReader(text))
	if invalid, ok := errors.AsType[*envparse.ParseError](err); ok {
		return fmt.Errorf("%s: %s", path, describeParseError(invalid))
	}

	// envparse drops the space that tells "NAME= OTHER=x" from the value "OTHER=x".
	leadingSpace := map[string]string{}
	for _, match := range lineStart.FindAllStringSubmatch(text, -1) {
		leadingSpace[match[1]] = match[2]
	}

	for _, name := range slices.Sorted(maps.Keys(variables)) {
		switch value := variables[name]; {
		case hasSecondAssignment(name, leadingSpace[name]+value):
			// The second setting would be lost, and a password could become part of the key prefix.
			return fmt.Errorf("%s: the line of %s has a second setting; give each its own line", path, name)
		case strings.HasPrefix(name, Prefix) && !utf8.ValidString(value):
			// envparse also causes this: before a comment, it drops the last byte of a non-ASCII character.
			return fmt.Errorf("%s: the line of %s is invalid: save the file as UTF-8, and put any comment on its own line", path, name)
		}
	}

	fileVariables = variables
	return err
}

// hasSecondAssignment reports whether a value includes what a shell would read as another
// variable. A password, also in a URL, or a variable of another program, may contain such text.
func hasSecondAssignment(name, value string) bool {
	if ourAssignment.MatchString(value) {
		return true
	}
	if !strings.HasPrefix(name, Prefix) || strings.HasSuffix(name, "_PASSWORD") {
		return false
	}
	return anyAssignment.MatchString(urlUserInfo.ReplaceAllString(value, "://"))
}

// describeParseError replaces envparse's messages, some of which quote a character of the line.
func describeParseError(err *envparse.ParseError) string {
	cause := "write NAME='VALUE' on one line, without tabs and with one space after any export, and save the file as UTF-8"
	switch err.Err {
	case bufio.ErrTooLong:
		return fmt.Sprintf("line %d is longer than 64 KiB", err.Line+1) // Line is the last complete line
	case envparse.ErrUnmatchedSingle:
		cause = `it has an unmatched '; put a value with an apostrophe in double quotes, as in NAME="it's"`
	case envparse.ErrUnmatchedDouble:
		cause = `it has an unmatched "; put a value that contains one in single quotes`
	}
	return fmt.Sprintf("line %d is invalid: %s", err.Line, cause)
}

// Getenv returns a variable of the settings file, or else of the environment.
func Getenv(name string) string {
	text, _ := lookupEnv(name)
	return text
}

func lookupEnv(name string) (text string, set bool) {
	if text, set = fileVariables[name]; set {
		return text, true
	}
	return os.LookupEnv(name)
}

// variableNames returns the names in the settings file and in the environment, sorted.
func variableNames() []string {
	names := slices.Collect(maps.Keys(fileVariables))
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		names = append(names, name)
	}
	return sortedSet(names)
}

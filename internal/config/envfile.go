package config

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/locksidecar/locksidecar/internal/base/textfile"
)

// fileVariables are those of the settings file. They stay out of the process's environment,
// which a job's command inherits.
var fileVariables map[string]string

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// ReadEnvFile reads a settings file, whose variables then override the environment for [Load]
// and [Getenv]. Call it before those. The error contains no part of a value.
func ReadEnvFile(path string) error {
	text, err := textfile.Read(path, textfile.MaxSize)
	if err != nil {
		return err
	}
	if strings.Contains(text, "\x00") {
		return fmt.Errorf("%s contains NUL bytes (UTF-16 without a byte order mark?); save it as UTF-8", path)
	}

	variables := make(map[string]string)
	for i, line := range strings.Split(lineEnds.Replace(text), "\n") {
		name, value, err := parseLine(strings.TrimPrefix(line, byteOrderMark)) // files can be concatenated
		if err != nil && strings.Contains(strings.ToUpper(line), Prefix+"KEY_PREFIX") {
			err = fmt.Errorf("%w. That can change the key prefix: if it is in use, first read CHANGELOG.md#the-settings-file", err)
		}
		if err != nil {
			return fmt.Errorf("%s: line %d is invalid: %w", path, i+1, err)
		}
		if name != "" {
			variables[name] = value
		}
	}

	fileVariables = variables
	return nil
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

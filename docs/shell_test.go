package docs

import (
	"regexp"
	"strings"
	"testing"
)

// An interactive zsh, the default shell of macOS, passes a comment to the command as arguments.
func TestCommandsForPastingHaveNoComments(t *testing.T) {
	fenced := regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	comment := regexp.MustCompile(`(^|\s)#\s`)
	script := regexp.MustCompile(`(?m)^#!|^\S.*\|\| exit`) // that exit would close a terminal

	for page, text := range readFiles(t, ".md") {
		if page == "docs/commands.md" { // the output of --help
			continue
		}
		for _, block := range fenced.FindAllStringSubmatch(text, -1) {
			language, code := block[1], block[2]
			onlyCommands := (language == "sh" || language == "") && !script.MatchString(code)

			for line := range strings.Lines(code) {
				if (onlyCommands || strings.HasPrefix(line, "$ ")) && comment.MatchString(line) {
					t.Errorf("%s has a comment in a command, want it in the text: %s", page, line)
				}
			}
		}
	}
}

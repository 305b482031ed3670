package store

import (
	"regexp"
	"strconv"
)

// generatedOwner matches the owners that exec and the client libraries generate.
var generatedOwner = regexp.MustCompile(`^(?:exec|go|py|node|java)-(\d{1,9})-`)

// OwnerPID returns the process ID in a generated owner, or 0 for any other owner.
func OwnerPID(owner string) int {
	match := generatedOwner.FindStringSubmatch(owner)
	if match == nil {
		return 0
	}

	pid, _ := strconv.Atoi(match[1]) // at most nine digits
	return pid
}

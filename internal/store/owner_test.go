package store

import "testing"

func TestOnlyAGeneratedOwnerHasAProcessID(t *testing.T) {
	for owner, want := range map[string]int{
		"exec-7-ab2d":           7,
		"go-7-0123456789abcdef": 7,
		"py-7-0123456789abcdef": 7,

		"node-7-123e4567-e89b-42d3-a456-426614174000": 7,
		"java-7-123e4567-e89b-42d3-a456-426614174000": 7,

		"node-1-worker":   0,
		"java-17-billing": 0,
		"go-1-22":         0,
		"py-3-etl":        0,
		"exec-1-backup":   0,
		"exec-7-ab2d-x":   0,
		"":                0,
	} {
		if got := OwnerPID(owner, true); got != want {
			t.Errorf("process ID of %q = %d, want %d", owner, got, want)
		}
		if got := OwnerPID(owner, false); got != 0 {
			t.Errorf("process ID of %q without a binding = %d, want 0", owner, got)
		}
	}
}

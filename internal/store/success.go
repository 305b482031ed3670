package store

import (
	"encoding/json"
	"strings"
	"time"
)

// Success is a successful run of a job. The JSON names are part of the stored format.
type Success struct {
	ID     string `json:"id"`
	Fence  Fence  `json:"fence"`            // of the run's grant of the job's key; it orders the runs
	Signal string `json:"signal,omitempty"` // only in a success of 0.9.13 or earlier
}

// StoredSuccess is a Success that a sidecar has recorded, as a minimum hold of one of the job's
// [Key.SuccessKeys].
type StoredSuccess struct {
	Success
	Host   string `json:"host"`
	KeepMS int64  `json:"keep_ms"` // the length of the minimum hold

	At        time.Time     `json:"-"` // on the store's clock
	ExpiresIn time.Duration `json:"-"`
}

// Age returns the time since the success. It is measured by the clock that ends a minimum hold.
func (s StoredSuccess) Age() time.Duration {
	return time.Duration(s.KeepMS)*time.Millisecond - s.ExpiresIn
}

// Note returns the note of the minimum hold.
func (s StoredSuccess) Note() string {
	note, _ := json.Marshal(s) // cannot fail for these fields
	return string(note)
}

// ReadSuccess returns the success in a grant of one of the [Key.SuccessKeys], or else the zero value.
func ReadSuccess(grant Grant) StoredSuccess {
	if grant.State != LockMinHold || grant.Holder == nil {
		return StoredSuccess{} // a write is in progress, or was interrupted
	}

	stored := StoredSuccess{At: grant.Holder.Since, ExpiresIn: grant.ExpiresIn}
	if json.Unmarshal([]byte(grant.Holder.Note), &stored) != nil || stored.Fence <= 0 {
		return StoredSuccess{}
	}
	return stored
}

// successMarker starts the keys of a job's last success. ParseKey rejects it, so no client can
// use such a key.
const successMarker = "\x01"

var successNames = [2]string{"success-a:", "success-b:"}

// SuccessKeys returns the two keys that store the last success of the job k.
func (k Key) SuccessKeys() (keys [2]Key) {
	for i, name := range successNames {
		keys[i] = Key(successMarker+name) + k
	}
	return keys
}

// IsSuccessKey reports whether k is a result of [Key.SuccessKeys] for a valid key.
func (k Key) IsSuccessKey() bool {
	_, job, ok := k.splitSuccessKey()
	if !ok {
		return false
	}
	_, err := ParseKey(string(job))
	return err == nil
}

func (k Key) splitSuccessKey() (name string, job Key, ok bool) {
	rest, marked := strings.CutPrefix(string(k), successMarker)
	if !marked {
		return "", "", false
	}

	for _, name := range successNames {
		if job, ok := strings.CutPrefix(rest, name); ok {
			return name, Key(job), true
		}
	}
	return "", "", false
}

// SuccessJob is the inverse of [Key.SuccessKeys]. It reports false for any other key.
func (k Key) SuccessJob() (job Key, ok bool) {
	_, job, ok = k.splitSuccessKey()
	return job, ok
}

// ParseStoredSuccessJob is like [Key.SuccessJob] for a result of [Key.Stored].
func ParseStoredSuccessJob(stored string) (job Key, ok bool) {
	for _, name := range successNames {
		if rest, ok := strings.CutPrefix(stored, "#"+name); ok {
			job, err := ParseStoredKey(rest)
			return job, err == nil
		}
	}
	return "", false
}

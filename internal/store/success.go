package store

import "strings"

// successMarker starts the keys of a job's last success. ParseKey rejects it, so no client can
// use such a key, and no release lists it.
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

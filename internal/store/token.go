package store

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"
)

// A token is stored as "ls1/HOLDER/RANDOM", and a tombstone as "ls1/HOLDER/-STATE".
// HOLDER can contain slashes. "pid1234-" precedes RANDOM if the client's process is known.
const (
	tokenPrefix     = "ls1/"
	tombstoneMarker = "-"
	pidMarker       = "pid"
)

const redactedToken = "[token]"

// Token is the secret that proves ownership of a claim. Tokens are never reused.
// A Token prints as a placeholder, so that it cannot leak into a log or a response.
type Token struct{ secret string }

// NewToken returns a token with 130 random bits. It includes the holder's label, so
// that an operator who reads the store can see which pod holds the lock.
func NewToken(holder string) Token {
	return Token{tokenPrefix + holder + "/" + rand.Text()}
}

// NewToken returns a token for the claim. It includes the claim's PID, so that every store
// keeps that without a field of its own.
func (s ClaimSpec) NewToken(holder string) Token {
	holder = cmp.Or(s.Holder, holder)
	if s.PID <= 0 {
		return NewToken(holder)
	}
	return Token{fmt.Sprintf("%s%s/%s%d-%s", tokenPrefix, holder, pidMarker, s.PID, rand.Text())}
}

// PID returns [ClaimSpec.PID] of the token's claim, or 0.
func (t Token) PID() int {
	last := t.secret[strings.LastIndexByte(t.secret, '/')+1:]
	rest, marked := strings.CutPrefix(last, pidMarker)
	digits, _, _ := strings.Cut(rest, "-")

	pid, err := strconv.ParseUint(digits, 10, 31)
	if !marked || err != nil || !strings.HasPrefix(t.secret, tokenPrefix) {
		return 0
	}
	return int(pid)
}

// TokenFromStore wraps a value that was read from a store or a journal.
func TokenFromStore(value string) Token { return Token{value} }

// Reveal returns the secret, for writing to a store or a journal.
func (t Token) Reveal() string { return t.secret }

// String returns a placeholder.
func (t Token) String() string { return redactedToken }

// GoString returns a placeholder for %#v.
func (t Token) GoString() string { return "store.Token{" + redactedToken + "}" }

// MarshalText returns a placeholder for encoders and slog.
func (t Token) MarshalText() ([]byte, error) { return []byte(redactedToken), nil }

// Tombstone returns the value that replaces the token to keep its key unavailable.
// No claim owns a tombstone. The state is LockMinHold or LockBroken.
func (t Token) Tombstone(state LockState) Token {
	holder, _, _ := ReadValue(t.secret)
	return Token{tokenPrefix + holder + "/" + tombstoneMarker + string(state)}
}

// ReadValue returns the public parts of the value at a lock's key: the holder's label
// and, for a tombstone, its state. If locksidecar did not write the value, ours is
// false and both strings are empty.
func ReadValue(value string) (holder, tombstone string, ours bool) {
	rest, hasPrefix := strings.CutPrefix(value, tokenPrefix)
	holder, last, hasSlash := strings.CutLast(rest, "/")
	if !hasPrefix || !hasSlash {
		return "", "", false
	}

	if state, ok := strings.CutPrefix(last, tombstoneMarker); ok {
		return holder, state, true
	}
	return holder, "", true
}

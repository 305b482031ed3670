package redlock

import (
	"strconv"
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
)

// brokenSuffix follows the token of a broken shared grant on a node.
const brokenSuffix = "/" + string(store.LockBroken)

// attemptToken returns the token that the nodes store for a claim's nth attempt:
// "<claim>.<n>", or "<claim>.w<n>" for a waiter.
func attemptToken(claim store.Token, waits bool, n int) store.Token {
	separator := "."
	if waits {
		separator = ".w"
	}
	return store.TokenFromStore(claim.Reveal() + separator + strconv.Itoa(n))
}

// parseToken reverses attemptToken. Any other value, such as another program's or a token
// of Redis format 1, which has no attempt number, is returned unchanged, with n = 0.
func parseToken(stored store.Token) (claim store.Token, waits bool, n uint64) {
	value := stored.Reveal()
	base, suffix, found := strings.CutLast(value, ".")
	if _, _, ours := store.ReadValue(value); !ours || !found {
		return stored, false, 0
	}

	number, waits := strings.CutPrefix(suffix, "w")
	n, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return stored, false, 0
	}
	return store.TokenFromStore(base), waits, n
}

// claimToken returns the token of the claim that a stored value belongs to. It keeps
// brokenSuffix.
func claimToken(stored store.Token) store.Token {
	attempt := unbroken(stored)
	claim, _, _ := parseToken(attempt)
	if attempt != stored {
		return store.TokenFromStore(claim.Reveal() + brokenSuffix)
	}
	return claim
}

func unbroken(stored store.Token) store.Token {
	return store.TokenFromStore(strings.TrimSuffix(stored.Reveal(), brokenSuffix))
}

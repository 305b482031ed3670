package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"regexp"
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
)

const (
	maxNameLength   = 253 // Kubernetes' limit
	maxPrefixLength = 100
	maxSlugLength   = 60
	digestBytes     = 10
)

var (
	plainName       = regexp.MustCompile(`^[a-z0-9]+([-.][a-z0-9]+)*$`)
	notAlphanumeric = regexp.MustCompile(`[^a-z0-9]+`)
)

// namePrefix starts the name of every Lease, so that an admission policy can tell them apart
// from those of other programs.
type namePrefix string

func parsePrefix(keyPrefix string) (namePrefix, error) {
	prefix := strings.ReplaceAll(keyPrefix, ":", "-")
	if len(prefix) > maxPrefixLength || !plainName.MatchString(prefix+"x") {
		return "", fmt.Errorf("LOCKSIDECAR_KEY_PREFIX: %q cannot start the name of a Lease; use at most %d lowercase "+
			"letters and digits, each group of them followed by at most one ':', '-' or '.'", keyPrefix, maxPrefixLength)
	}
	return namePrefix(prefix), nil
}

// leaseName returns the name of a key's Lease. A key that makes a valid name keeps it, so that
// other programs can share the Lease. Any other key becomes SLUG--DIGEST. The two forms cannot
// collide, because a plain name has no "--".
//
// Two prefixes can: "lock:" with the key "a-b" has the name of "lock:a:" with the key "b". The
// record names its key, so whichever comes second gets store.ErrKeyConflict.
func (p namePrefix) leaseName(key store.Key) string {
	name := string(p) + string(key)
	if key != "" && len(name) <= maxNameLength && plainName.MatchString(name) {
		return name
	}

	slug := notAlphanumeric.ReplaceAllString(strings.ToLower(string(key)), "-")
	slug = strings.Trim(slug[:min(len(slug), maxSlugLength)], "-")
	return string(p) + cmp.Or(slug, "key") + "--" + digest(string(p)+"\x00"+string(key))
}

// label returns the value of lockLabel, which selects the Leases of this prefix.
func (p namePrefix) label() string { return digest(string(p)) }

// digest returns 16 characters that are valid in any name or label.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:digestBytes]))
}

package zookeeper

import (
	"crypto/sha256"
	"fmt"
	"net/url"

	"github.com/locksidecar/locksidecar/internal/store"
)

// buckets keep each list of children far below jute.maxbuffer.
const buckets = 256

// layout names the znodes. It is a stored format, and belongs to version 1 of the records.
//
//	CHROOT/locksidecar           the root: its mtime is the clock, and new znodes get its ACL
//	  keys-PREFIX/3f             a bucket: the first byte of the key's SHA-256
//	  keys-PREFIX/3f/KEY         the record
//	  keys-PREFIX/3f/KEY/DIGEST  the seal: the first 12 bytes of the record's SHA-256
//	  keys-PREFIX/3f/KEY/to-ID   a signal for one process; exists only within a transaction
//
// A record has the lock's holders, queue and last fencing token, as JSON with the format version
// "v":1. Every read and write of a lock also writes the root, whose mtime is then the leader's
// clock. No znode is ephemeral. PREFIX and KEY are percent-encoded, and hashes are hexadecimal.
//
// A znode's version starts from 0 again after a deletion, so it cannot decide a swap. Each write
// therefore also replaces the seal, in one transaction.
type layout struct {
	root string
	keys string
}

func newLayout(chroot, keyPrefix string) layout {
	root := chroot + "/locksidecar"
	return layout{root: root, keys: root + "/keys-" + url.PathEscape(keyPrefix)}
}

func (l layout) bucket(n int) string { return fmt.Sprintf("%s/%02x", l.keys, n) }

// path escapes a key, because a name cannot contain a slash, an emoji and other characters.
func (l layout) path(key store.Key) string {
	return l.bucket(int(sha256.Sum256([]byte(key))[0])) + "/" + url.PathEscape(string(key))
}

func sealPath(node string, data []byte) string {
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%s/%x", node, sum[:12])
}

func signalPath(node, process string) string { return node + "/to-" + process }

package etcd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/locksidecar/locksidecar/internal/store"
)

// This is format 3. After the key prefix, etcd has these keys, where KEY is a lock's stored name:
//
//	KEY/HOLDER/PROCESS/N           the entry of an exclusive claim
//	KEY/#limit=L/HOLDER/PROCESS/N  the entry of a claim with the limit L; 1024 for a shared lock
//	#fence                         the base of all fencing tokens
//
// Any other key under KEY/ has the limit 1. An entry contains a [value], with the claim's secret
// token and the random ID of its sidecar process. Its format field is absent in a minimum hold,
// and in the entries of earlier formats. Its base is written with the grant, or recordDelay later.

// Slashes are escaped, because an entry of the lock a/b would otherwise also count as
// an entry of the lock "a".
var (
	keyEscaper   = strings.NewReplacer("%", "%25", "/", "%2F")
	keyUnescaper = strings.NewReplacer("%25", "%", "%2F", "/")
)

// dir returns the common prefix of a lock's entries.
func (c Config) dir(key store.Key) string {
	return c.KeyPrefix + keyEscaper.Replace(key.Stored()) + "/"
}

// fenceKey returns the key of the fence base. No lock has this stored name.
func (c Config) fenceKey() string { return c.KeyPrefix + "#fence" }

// formatWithBase is the first stored format in which a holder records its fence base.
const formatWithBase = 3

// value is the stored JSON value of an entry. Each release ignores the fields that it does
// not know, and drops them when it writes.
type value struct {
	Format  int       `json:"format,omitempty"`
	Token   string    `json:"token,omitempty"`
	Process string    `json:"process,omitempty"`
	Since   time.Time `json:"since,omitzero"` // up to maxSessionDelay before the grant
	Note    string    `json:"note,omitempty"`
	Waits   bool      `json:"waits,omitempty"` // attached to the session lease; not granted yet

	// Base is the holder's fencing token minus the entry's creation revision, or 0 if it has
	// not been recorded. It only informs readers: no grant depends on it.
	Base int64 `json:"base,omitempty"`

	// Ended marks a tombstone, which blocks the lock without a holder: min_hold or broken.
	Ended store.LockState `json:"ended,omitempty"`

	// Until is the end of a minimum hold by the releasing sidecar's wall clock. A minimum
	// hold of format 1 lacks it, and ends with its lease.
	Until time.Time `json:"until,omitzero"`
}

func (v value) encode() string {
	text, _ := json.Marshal(v) // every field is encodable
	return string(text)
}

// entry is one etcd key in a lock's queue.
type entry struct {
	name     string
	created  int64 // revision
	modified int64 // revision
	limit    store.Limit
	lease    lease
	value    value
	owner    store.Token // of the claim that created it
}

// parseEntry decodes a key under dir. The key of another program has an empty value, and
// its name serves as its token.
func parseEntry(dir string, kv *mvccpb.KeyValue) *entry {
	e := &entry{
		name:     string(kv.GetKey()),
		created:  kv.GetCreateRevision(),
		modified: kv.GetModRevision(),
		limit:    parseLimit(dir, kv.GetKey()),
		lease:    lease{id: kv.GetLease()},
	}
	if json.Unmarshal(kv.GetValue(), &e.value) != nil {
		e.value = value{}
	}
	if e.value.Ended != store.LockMinHold && e.value.Ended != store.LockBroken {
		e.value.Ended = ""
	}

	e.owner = store.TokenFromStore(cmp.Or(e.value.Token, strings.TrimPrefix(e.name, dir)))
	return e
}

// token returns the token that can release the entry.
func (e *entry) token() store.Token {
	switch {
	case e.value.Ended == "":
		return e.owner
	case e.limit == store.Exclusive:
		return e.owner.Tombstone(e.value.Ended)
	}

	// One pod can have several tombstones at a lock.
	return store.TokenFromStore(fmt.Sprintf("%s.%d", e.owner.Tombstone(e.value.Ended).Reveal(), e.created))
}

// state returns the state of an admitted entry.
func (e *entry) state() store.LockState { return cmp.Or(e.value.Ended, store.LockHeld) }

// holder returns nil for the key of another program.
func (e *entry) holder() *store.Holder {
	pod, _, _ := store.ReadValue(e.owner.Reveal())
	if pod == "" {
		return nil
	}
	return &store.Holder{Pod: pod, Since: e.value.Since, Note: e.value.Note}
}

// fence returns the recorded fencing token, or 0.
func (e *entry) fence() store.Fence {
	if e.value.Base <= 0 || e.value.Base > int64(store.MaxFence)-e.created {
		return 0
	}
	return store.Fence(e.created + e.value.Base)
}

// minHoldLeft returns the rest of a minimum hold, if the entry stores the end of one.
func (e *entry) minHoldLeft() (time.Duration, bool) {
	if e.value.Ended != store.LockMinHold || e.value.Until.IsZero() {
		return 0, false
	}
	return time.Until(e.value.Until), true
}

// unchanged is the condition of every write to an existing entry. It makes a write that
// arrives late or twice harmless.
func (e *entry) unchanged() clientv3.Cmp {
	return clientv3.Compare(clientv3.ModRevision(e.name), "=", e.modified)
}

func opPut(name string, v value, l lease) clientv3.Op {
	return clientv3.OpPut(name, v.encode(), clientv3.WithLease(clientv3.LeaseID(l.id)))
}

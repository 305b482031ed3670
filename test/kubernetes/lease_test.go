package kubernetes

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
	"github.com/locksidecar/locksidecar/internal/testutil/storetest"
)

var exclusive = store.ClaimSpec{Key: "k"}

// leaseCases cover what other programs see of a Lease.
func leaseCases(t *test) {
	t.run("holderIdentity shows the pod", func(t *test) {
		wantIdentity := func(want string) {
			t.Helper()
			if got := t.lease("lock-k").Spec.HolderIdentity; got != want {
				t.Errorf("holderIdentity = %q, want %q", got, want)
			}
		}
		s := t.open(process{})

		first := t.hold(s, store.ClaimSpec{Key: "k", Limit: store.Shared})
		wantIdentity("locksidecar/namespace/pod-0")
		second := t.hold(s, store.ClaimSpec{Key: "k", Limit: store.Shared})
		wantIdentity("locksidecar/namespace/pod-0 +1")
		t.release(first, 0)
		t.release(second, 0)
		wantIdentity("")
		t.release(t.hold(s, exclusive), 366*24*time.Hour)
		wantIdentity("locksidecar/namespace/pod-0 (min_hold)")
	})

	t.run("other programs' metadata is kept", func(t *test) {
		claim := t.hold(t.open(process{}), exclusive)
		t.edit("lock-k", object{"metadata": object{
			"labels":      object{"team": "a"},
			"annotations": object{"contact": "b"},
			"finalizers":  []string{"example.com/c"},
		}})
		t.check(t.renew(claim))

		got := t.lease("lock-k").Metadata
		if got.Labels["team"] != "a" || got.Annotations["contact"] != "b" || len(got.Finalizers) != 1 {
			t.Errorf("metadata after a renewal = %+v, want the label, the annotation and the finalizer", got)
		}
	})

	t.run("prefixes do not share locks", func(t *test) {
		plain, nested := t.open(process{}), t.open(process{keyPrefix: new("lock:a:")})
		t.hold(plain, store.ClaimSpec{Key: "a-b/c"})
		t.hold(nested, store.ClaimSpec{Key: "b/c"})

		// Both are named lock-a-b.
		claim := t.hold(plain, store.ClaimSpec{Key: "a-b"})
		if err := t.acquireError(nested, store.ClaimSpec{Key: "b"}); !errors.Is(err, store.ErrKeyConflict) {
			t.Errorf("Acquire of a key with the same Lease = %v, want ErrKeyConflict", err)
		}
		t.check(t.renew(claim))

		if keys, _ := storetest.ScanAll(t, nested); !slices.Equal(keys, []store.Key{"b/c"}) {
			t.Errorf("the scan returned %q, want only b/c", keys)
		}
	})
}

// editCases cover Leases that someone else has changed.
func editCases(t *test) {
	for name, edit := range map[string]func(*test){
		"deleted":              func(t *test) { t.namespace.Wipe() },
		"created again":        func(t *test) { t.namespace.Wipe(); t.put("lock-k", "", longTTL) },
		"without its identity": func(t *test) { t.edit("lock-k", object{"spec": object{"holderIdentity": nil}}) },
	} {
		t.run("the holder of a Lease that is "+name+" loses it", func(t *test) {
			claim, first := t.acquire(t.open(process{}), exclusive)
			edit(t)
			if err := t.renew(claim); !store.IsLoss(err) {
				t.Errorf("Renew = %v, want a loss", err)
			}
			if _, next := t.acquire(t.open(process{}), exclusive); next <= first {
				t.Errorf("next fencing token = %d, want more than %d", next, first)
			}
		})
	}

	t.run("a late write does not restore a deleted Lease", func(t *test) {
		t.hold(t.open(process{}), exclusive)
		backend := t.configure(process{}).Backend
		defer backend.Close()
		old, err := backend.Load(t.context(), "k")
		t.check(err)

		t.namespace.Wipe()
		if _, err := backend.Swap(t.context(), record.Write{Old: old, New: &old.Record}); !errors.Is(err, record.ErrConflict) {
			t.Errorf("Swap = %v, want ErrConflict", err)
		}
	})

	t.run("a Lease without its record stays locked for its duration", func(t *test) {
		const ttl = 5 * time.Second // longer than the time between a waiter's writes
		start := time.Now()
		t.hold(t.open(process{}), store.ClaimSpec{Key: "k", TTL: ttl})
		t.edit("lock-k", annotation(recordAnnotation, nil))

		waiter := t.open(process{}).Claim(store.ClaimSpec{Key: "k", TTL: longTTL, Waits: true})
		t.eventually("the grant", func() bool {
			result, err := waiter.Acquire(t.context(), 0)
			return err == nil && result.Fence > 0
		})
		if took := time.Since(start); took < ttl {
			t.Errorf("granted after %v, want at least the TTL of %v", took, ttl)
		}
	})

	t.run("an unreadable record is a conflict and is not overwritten", func(t *test) {
		claim := t.hold(t.open(process{}), exclusive)
		t.hold(t.open(process{}), store.ClaimSpec{Key: "other"})
		otherRecord := t.lease("lock-other").Metadata.Annotations[recordAnnotation]

		for _, text := range []string{"", "{", "null", "[]", `{"key":"k","holders":7}`, otherRecord, strings.Repeat("[", 200<<10)} {
			t.edit("lock-k", annotation(recordAnnotation, text))
			s := t.open(process{})
			if err := t.acquireError(s, exclusive); !errors.Is(err, store.ErrKeyConflict) {
				t.Errorf("record %.20q: Acquire = %v, want ErrKeyConflict", text, err)
			}
			if err := t.renew(claim); err == nil {
				t.Errorf("record %.20q: Renew = nil, want an error", text)
			}
			if keys, _ := storetest.ScanAll(t, s); !slices.Equal(keys, []store.Key{"other"}) {
				t.Errorf("record %.20q: the scan returned %q, want only the other key", text, keys)
			}
			if got := t.lease("lock-k").Metadata.Annotations[recordAnnotation]; got != text {
				t.Errorf("record %.20q was replaced with %.100q", text, got)
			}
		}
	})

	t.run("unreadable waiters are dropped", func(t *test) {
		claim := t.hold(t.open(process{}), exclusive)
		for name, text := range map[string]string{"a": "{", "b": "{}", "c": `{"t":"x","p":"no label!","n":-1,"l":-5}`} {
			t.edit("lock-k", annotation("join.locksidecar.io/"+name, text))
		}
		t.release(claim, 0)
		t.hold(t.open(process{}), exclusive)
		if got := t.lease("lock-k").Metadata.Annotations; len(got) != 1 {
			t.Errorf("annotations = %q, want only the record", got)
		}
	})

	t.run("another program's extreme values are respected", func(t *test) {
		identity := strings.Repeat("x", 300<<10) // would not fit into the record
		for _, renewed := range []any{nil, "0001-01-01T00:00:01.000000Z", "1970-01-01T00:00:01.000000Z", "9999-12-31T23:59:59.000000Z"} {
			for _, seconds := range []int{600, 1<<31 - 1} {
				t.namespace.Wipe()
				spec := object{"holderIdentity": identity, "renewTime": renewed, "leaseDurationSeconds": seconds, "leaseTransitions": 1<<31 - 1}
				t.server.Must(t, http.MethodPost, t.namespace.Leases(), object{"metadata": object{"name": "lock-k"}, "spec": spec}, nil)

				_, fence := t.acquire(t.open(process{}), store.ClaimSpec{Key: "k", Waits: true})
				if fence != 0 || t.lease("lock-k").Spec.HolderIdentity != identity {
					t.Errorf("renewTime %v, duration %d s: the waiter took the Lease", renewed, seconds)
				}
			}
		}

		t.edit("lock-k", object{"spec": object{"holderIdentity": nil}})
		t.edit("lock-k", annotation(recordAnnotation, nil))
		t.hold(t.open(process{}), exclusive) // leaseTransitions overflows
	})

	t.run("a Lease with no room for the record is refused", func(t *test) {
		t.put("lock-k", "", longTTL)
		t.edit("lock-k", annotation("padding", strings.Repeat("x", 256<<10-20)))
		t.wantRefusal(t.acquireError(t.open(process{}), exclusive), "metadata.annotations")
	})
}

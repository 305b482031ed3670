package postgres

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

var errOrphanGuarded = refusal(store.ReasonBusy, store.Public("an open transaction guards a grant whose record was deleted"), nil)

// change has the arguments of the function lock_swap. Its slices are never nil, which would
// be sent as NULL.
type change struct {
	old       record.Snapshot
	data      *string // nil deletes the record
	keepUntil time.Time
	addsGrant bool

	currentTokens []int64
	expiries      []time.Time
	endedTokens   []int64
	channels      []string

	unguarded []store.Fence // the grants that the engine knows this change to forget
}

func newChange(old record.Snapshot) change {
	return change{old: old, currentTokens: []int64{}, expiries: []time.Time{}, endedTokens: []int64{}, channels: []string{}}
}

// Swap implements [record.Backend].
func (b *backend) Swap(ctx context.Context, w record.Write) (record.Snapshot, error) {
	b.waiters.observe(w.New)

	c := newChange(w.Old)
	c.data = new(string(record.Encode(w.New)))
	c.keepUntil = w.KeepUntil
	c.addsGrant = w.AddsGrant()
	c.unguarded = w.Unguarded

	for _, grant := range w.Grants {
		if grant.Until.IsZero() {
			c.endedTokens = append(c.endedTokens, int64(grant.Fence))
			continue
		}
		c.currentTokens = append(c.currentTokens, int64(grant.Fence))
		c.expiries = append(c.expiries, grant.Until)
	}

	for _, process := range w.NotifyProcesses {
		c.channels = append(c.channels, b.channel(record.Filter{Process: process}))
	}
	if w.NotifyWatchers {
		c.channels = append(c.channels, b.channel(record.Filter{Key: w.Old.Key}))
	}

	version, clock, err := b.apply(ctx, c)
	if err != nil {
		return record.Snapshot{}, err
	}
	return record.Snapshot{Record: *w.New, Version: version, Clock: clock}, nil
}

// Delete implements [record.Backend].
func (b *backend) Delete(ctx context.Context, old record.Snapshot) error {
	_, _, err := b.apply(ctx, newChange(old))
	return err
}

func (b *backend) apply(ctx context.Context, c change) (version int64, clock record.Reading, err error) {
	write := &call{key: string(c.old.Key), change: &c}
	known := b.restartGuard.server.Load()
	failure := b.batcher.do(ctx, write)

	switch {
	case failure != nil && hasCode(failure, codeLockTimeout):
		return 0, clock, record.ErrConflict // as for a locked row in a batch
	case failure != nil && known.mayHaveLostFunction(failure) && b.continuesWithoutGuard(ctx, known):
		return 0, clock, record.ErrConflict
	case failure != nil:
		b.writable.Store(false)
		return 0, clock, failure
	case write.outdated != nil:
		return 0, clock, cmp.Or(b.checkServerAgain(ctx, write.outdated), record.ErrConflict)
	case len(write.guarded) > 0:
		return 0, clock, c.guardedError(write.guarded)
	case write.version == 0:
		return 0, clock, write.conflict()
	}

	b.writable.Store(true)
	return write.version, reading(write.now), nil
}

func (b *backend) continuesWithoutGuard(ctx context.Context, known *examinedServer) bool {
	return b.checkServerAgain(ctx, known) == nil && !b.restartGuard.server.Load().isGuarded()
}

// conflict returns the error of a change that met another version of its record.
func (c *call) conflict() error {
	current, err := row{c.key, c.newerVersion, c.data}.decode()
	if err != nil || c.newerVersion == 0 {
		return record.ErrConflict
	}
	current.Clock = reading(c.now)
	return &record.ConflictError{Current: current}
}

// guardedError describes the refusal of a change. lock_swap protects every stored grant, even
// one that the engine cannot know because someone has deleted its record.
func (c change) guardedError(tokens []int64) error {
	err := new(record.GuardedError)
	for _, token := range tokens {
		if c.data != nil && !slices.Contains(c.unguarded, store.Fence(token)) {
			return errOrphanGuarded
		}
		err.Fences = append(err.Fences, store.Fence(token))
	}
	return err
}

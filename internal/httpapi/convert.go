package httpapi

import (
	"github.com/locksidecar/locksidecar/internal/api"
	"github.com/locksidecar/locksidecar/internal/locker"
)

// This file converts the locker's types to the wire format.

func wireGrant(grant locker.Status) api.Grant {
	bind := "none"
	if grant.Bound {
		bind = "connection"
	}

	var expiryCause api.Cause
	if grant.ExpiryCause != locker.CauseExpired {
		expiryCause = api.Cause(grant.ExpiryCause)
	}

	return api.Grant{
		Key:             grant.Key,
		State:           api.State(grant.State),
		Owner:           grant.Owner,
		Note:            grant.Note,
		FencingToken:    grant.Fence,
		AcquiredAt:      api.Time{Time: grant.AcquiredAt},
		TTLMS:           grant.TTL.Milliseconds(),
		Validity:        wireValidity(grant),
		MaxValidityMS:   grant.MaxValidity.Milliseconds(),
		ExpiryCause:     expiryCause,
		FinalValidForMS: grant.FinalValidFor.Milliseconds(),
		Renew:           grant.Renew,
		Bind:            bind,
		MaxHoldMS:       grant.MaxHold.Milliseconds(),
		MinHoldMS:       grant.MinHold.Milliseconds(),
		AckedReplicas:   grant.AckedReplicas,
		HeldForMS:       grant.HeldFor.Milliseconds(),
		Renewals:        grant.Renewals,
		Sharing:         api.NewSharing(grant.Limit),
	}
}

func wireValidity(grant locker.Status) api.Validity {
	return api.Validity{
		ValidForMS:           grant.ValidFor.Milliseconds(),
		ValidUntilBoottimeMS: grant.ValidUntil.Milliseconds(),
	}
}

func wireLoss(lost *locker.LostError) *api.Loss {
	return &api.Loss{
		FencingToken: lost.Fence,
		Cause:        api.Cause(lost.Cause),
		LostAt:       api.Time{Time: lost.LostAt},
	}
}

func wireEntry(e locker.Entry) api.Entry {
	entry := api.Entry{
		State: api.State(e.State),
		Key:   e.Key,
		Owner: e.Owner,
		Note:  e.Note,
		At:    api.Time{Time: e.At},
	}
	if e.ValidFor > 0 {
		entry.Held = new(wireGrant(e.Status))
	}
	if e.Lost != nil {
		entry.Lost = wireLoss(e.Lost)
	}
	return entry
}

// wireEvent returns an api.Event for a stream's last event, and otherwise an api.Grant.
func wireEvent(e locker.Event) any {
	if !isFinal(e) {
		return wireGrant(e.Status)
	}

	event := api.Event{Key: e.Status.Key, FencingToken: e.Status.Fence, Validity: wireValidity(e.Status)}
	if e.Kind == locker.EventLost {
		event.Cause = api.Cause(e.Lost.Cause)
		event.LostAt = api.Time{Time: e.Lost.LostAt}
	}
	return event
}

package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/record"
)

// reviewInterval limits the requests of a sidecar that lacks a permission and is probed often.
const reviewInterval = 5 * time.Second

// verbs are the permissions that the store needs. Without some of them locks would still work,
// but waiters would be slow and unused Leases would accumulate.
var verbs = []string{"get", "list", "watch", "create", "update", "patch", "delete"}

// review is the result of asking the API server about all verbs.
type review struct {
	at      time.Time
	denials int64 // client.denials at that time
	missing []string
	byName  []string // allowed only for some Leases
}

// Ping implements [record.Backend]. It creates a Lease in a dry run, which passes
// authentication and admission control and reads from etcd, but stores nothing.
// An access review of each verb names a missing permission before a lock needs it.
func (b *backend) Ping(ctx context.Context) (record.Reading, error) {
	probe := b.encode(record.Write{New: new(record.Record)}) // no lock has the empty key
	var stored lease
	reading, err := b.client.call(ctx, http.MethodPost, b.leases+"?dryRun=All", probe, &stored)
	if errors.Is(err, record.ErrConflict) {
		err = nil
	} else if err == nil {
		err = b.checkRecordIsKept(&stored)
	}
	if err != nil && !hasReason(err, store.ReasonAuthFailed) {
		return reading, err
	}

	missing, reviewErr := b.missingVerbs(ctx)
	switch {
	case len(missing) > 0:
		text := missingPermissions(b.client.namespace, missing...)
		return reading, &store.Error{Reason: store.ReasonAuthFailed, Certain: true, Err: store.Public(text)}
	case err != nil:
		return reading, err
	default:
		return reading, reviewErr
	}
}

// missingVerbs returns the verbs that the service account may not use. Once it has all, the
// server is asked again only after it has denied a request.
func (b *backend) missingVerbs(ctx context.Context) ([]string, error) {
	denials := b.client.denials.Load()
	if last := b.lastReview.Load(); last != nil && last.isCurrent(denials) {
		return last.missing, nil
	}

	allowed := make([]bool, len(verbs))
	failures := make([]error, len(verbs))
	var requests sync.WaitGroup
	for i, verb := range verbs {
		requests.Go(func() { allowed[i], failures[i] = b.isAllowed(ctx, verb) })
	}
	requests.Wait()

	result := &review{at: time.Now(), denials: denials}
	for i, verb := range verbs {
		if failures[i] != nil {
			return nil, failures[i]
		}
		if !allowed[i] {
			result.missing = append(result.missing, verb)
		}
	}
	if len(result.missing) > 0 {
		result.allowByName(b.verbsOfNamedLeases(ctx))
	}
	b.lastReview.Store(result)
	return result.missing, nil
}

// allowByName accepts the missing verbs that are among the given ones. RBAC cannot restrict
// create by name.
// A key whose Lease the Role does not name can thus be acquired once, but not renewed or released.
func (r *review) allowByName(verbs []string) {
	for _, verb := range r.missing {
		if verb != "create" && (slices.Contains(verbs, verb) || slices.Contains(verbs, "*")) {
			r.byName = append(r.byName, verb)
		}
	}
	r.missing = slices.DeleteFunc(r.missing, r.allowsOnlyByName)
}

func (r *review) allowsOnlyByName(verb string) bool {
	return r != nil && slices.Contains(r.byName, verb)
}

func (r *review) isCurrent(denials int64) bool {
	if len(r.missing) > 0 {
		return time.Since(r.at) < reviewInterval
	}
	return r.denials == denials
}

func (b *backend) isAllowed(ctx context.Context, verb string) (bool, error) {
	question := object{"spec": object{"resourceAttributes": object{
		"namespace": b.client.namespace,
		"group":     apiGroup,
		"resource":  "leases",
		"verb":      verb,
	}}}
	var answer struct {
		Status struct {
			Allowed bool `json:"allowed"`
		} `json:"status"`
	}

	_, err := b.client.call(ctx, http.MethodPost, "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews", question, &answer)
	if hasReason(err, store.ReasonAuthFailed) {
		return true, nil // a cluster may forbid the question; a request then reports its own verb
	}
	return answer.Status.Allowed, err
}

// verbsOfNamedLeases returns the verbs that rules allow through resourceNames. Whether those
// name the right Leases shows only when a lock is requested.
func (b *backend) verbsOfNamedLeases(ctx context.Context) (allowed []string) {
	var answer struct {
		Status struct {
			ResourceRules []struct {
				Verbs         []string `json:"verbs"`
				Resources     []string `json:"resources"`
				ResourceNames []string `json:"resourceNames"`
			} `json:"resourceRules"`
		} `json:"status"`
	}
	question := object{"spec": object{"namespace": b.client.namespace}}
	_, _ = b.client.call(ctx, http.MethodPost, "/apis/authorization.k8s.io/v1/selfsubjectrulesreviews", question, &answer) // then there is no rule

	for _, rule := range answer.Status.ResourceRules {
		if len(rule.ResourceNames) > 0 && slices.Contains(rule.Resources, "leases") {
			allowed = append(allowed, rule.Verbs...)
		}
	}
	return allowed
}

func missingPermissions(namespace string, missing ...string) string {
	const text = "the service account may not %s leases in namespace %s; add it to the chart's store.kubernetes.serviceAccounts, " +
		"or bind it to a Role that allows %s on leases.%s; see docs/deploy/stores/leases.md#permissions"
	return fmt.Sprintf(text, strings.Join(missing, ", "), namespace, strings.Join(verbs, ", "), apiGroup)
}

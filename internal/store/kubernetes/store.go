// Package kubernetes keeps locks in coordination.k8s.io Leases, one per key. It is a backend
// of package record, and uses net/http because client-go would double the size of the binary.
// One Lease per claim could not be shared with client-go, and a renewal would change the
// version that orders the queue.
//
// A Lease does not expire on the server. A grant ends when a process has seen it unchanged
// for its TTL, or when both the nodes' and the API servers' clocks are more than [Margin] past
// its end. Mutual exclusion therefore assumes that not both kinds of clock are wrong.
//
// client-go has only the first rule. With that alone, a new process that does not wait could
// never acquire a dead holder's lock.
package kubernetes

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/locksidecar/locksidecar/internal/store/record"
)

// Margin is the tolerated difference between the clocks of two nodes, or two API servers.
const Margin = 5 * time.Second

// pingInterval keeps readiness probes from reaching the API server.
const pingInterval = time.Minute

// limits protect the control plane. docs/deploy/stores/leases.md states them.
// 100,000 done records would take about 200 MB in etcd, and 360 MiB in each API server.
//
// Rate and Burst limit acquisitions. They suffice for a pod with four workers and 20 scheduled
// jobs that are due in the same minute. A job with attempts needs two acquisitions for each
// attempt, and one more for each other worker if a run outlasts retry_delay. Without attempts,
// every worker needs up to two for each tick.
var limits = record.Limits{
	Holders:          100,
	WaitingProcesses: 30,
	Bytes:            128 << 10, // half of what Kubernetes allows for all annotations
	DoneRecords:      10_000,
	Rate:             10,
	Burst:            100,
}

var namespaceName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// Config describes how to reach the Leases.
type Config struct {
	Server    string // https://host:port
	Namespace string
	KeyPrefix string
	Holder    string

	Token func() (string, error)      // called for each request
	TLS   func() (*tls.Config, error) // called for each connection

	Log *slog.Logger
}

// Open returns a store. It sends no request, and its errors name a wrong setting.
func Open(c Config) (*record.Store, error) {
	engine, err := Configure(c)
	if err != nil {
		return nil, err
	}

	s := record.New(engine)
	engine.Backend.(*backend).revalidate = s.Revalidate
	return s, nil
}

// Configure returns the configuration with which Open creates the store.
func Configure(c Config) (record.Config, error) {
	backend, err := newBackend(c)
	if err != nil {
		return record.Config{}, err
	}
	return record.Config{
		Backend:      backend,
		Reconnect:    func() (record.Backend, error) { return newBackend(c) },
		Holder:       c.Holder,
		Margin:       Margin,
		Limits:       limits,
		PingInterval: pingInterval,
		Log:          c.Log,
	}, nil
}

func newBackend(c Config) (*backend, error) {
	if !isServerURL(c.Server) { // the value is not shown, because it could contain a password
		return nil, errors.New("LOCKSIDECAR_KUBERNETES_SERVER must have the form https://host:port")
	}
	if !namespaceName.MatchString(c.Namespace) {
		return nil, fmt.Errorf("LOCKSIDECAR_KUBERNETES_NAMESPACE: %q is not the name of a namespace", c.Namespace)
	}
	prefix, err := parsePrefix(c.KeyPrefix)
	if err != nil {
		return nil, err
	}

	return &backend{
		client: newClient(strings.TrimSuffix(c.Server, "/"), c.Namespace, c.Token, c.TLS),
		leases: "/apis/" + apiVersion + "/namespaces/" + c.Namespace + "/leases",
		prefix: prefix,
	}, nil
}

func isServerURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Scheme == "https" && u.Hostname() != "" && u.User == nil && !strings.ContainsAny(text, "?#")
}

// Package lease runs client-go's leader election beside the Kubernetes store, for the tests
// in this package and for the benchmark. Run the tests with make test-kubernetes.
package lease

import (
	"context"
	"path/filepath"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// Timing holds the periods of a leader election.
type Timing struct{ LeaseDuration, RenewDeadline, RetryPeriod time.Duration }

// DefaultTiming is that of Kubernetes' own components and of controller-runtime.
var DefaultTiming = Timing{LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second}

// NewClient returns a client that uses a service account's files.
func NewClient(server, credentialsDir string) (coordination.LeasesGetter, error) {
	return coordination.NewForConfig(&rest.Config{
		Host:            server,
		BearerTokenFile: filepath.Join(credentialsDir, "token"),
		TLSClientConfig: rest.TLSClientConfig{CAFile: filepath.Join(credentialsDir, "ca.crt")},
	})
}

// Candidate describes one participant in an election.
type Candidate struct {
	Client          coordination.LeasesGetter
	Namespace, Name string // of the Lease
	Identity        string
	Timing          Timing
	Releases        bool // otherwise it ends like a process that dies
}

// Campaign is a running Candidate.
type Campaign struct {
	Elected <-chan struct{} // closed when the candidate leads
	Ended   <-chan struct{} // closed when it has stopped, or has lost the Lease

	cancel context.CancelFunc
}

// Start begins to compete for the Lease.
func (c Candidate) Start() *Campaign {
	ctx, cancel := context.WithCancel(context.Background())
	elected := make(chan struct{})
	ended := make(chan struct{})

	go func() {
		defer close(ended)
		leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
			Lock: &resourcelock.LeaseLock{
				Client:     c.Client,
				LeaseMeta:  metav1.ObjectMeta{Namespace: c.Namespace, Name: c.Name},
				LockConfig: resourcelock.ResourceLockConfig{Identity: c.Identity},
			},
			LeaseDuration:   c.Timing.LeaseDuration,
			RenewDeadline:   c.Timing.RenewDeadline,
			RetryPeriod:     c.Timing.RetryPeriod,
			ReleaseOnCancel: c.Releases,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(context.Context) { close(elected) },
				OnStoppedLeading: func() {},
			},
		})
	}()
	return &Campaign{Elected: elected, Ended: ended, cancel: cancel}
}

// Stop ends the campaign and waits for it. It is idempotent.
func (c *Campaign) Stop() {
	c.cancel()
	<-c.Ended
}

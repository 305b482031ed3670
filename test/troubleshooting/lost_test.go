package troubleshooting

import (
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func init() {
	register(
		walkThrough{heading: "The store was unavailable", run: lostInOutage},
		walkThrough{heading: "An operator revoked it", run: lostByBreak},
		walkThrough{heading: "The work took too long", run: lostAtMaxHold},
	)
}

var hung = faultproxy.Condition{HoldRequests: true, HoldResponses: true}

// startPodBehindLink starts web-0, and returns its connection to the store.
func (s *site) startPodBehindLink() (*pod, *faultproxy.Link) {
	link := faultproxy.StartLink(s.T, faultproxy.LinkConfig{Listen: "127.0.0.1:0", Upstreams: []string{s.addr}, Protocol: faultproxy.EachWrite})
	return s.startPod("web-0", s.settings(link.Addr())...), link
}

// wantAddressSetting checks the part of the last output that the page shows only for Redis.
func (s *site) wantAddressSetting() {
	s.Helper()
	want := "LOCKSIDECAR_KUBERNETES_SERVER"
	switch {
	case s.redis != nil:
		want = "LOCKSIDECAR_REDIS_ADDRS"
	case s.postgres != nil:
		want = "LOCKSIDECAR_POSTGRES_URL"
	}
	verify.Contains(s.T, "output", s.last.Stdout.String(), want)
}

func lostInOutage(s *site) {
	own, link := s.startPodBehindLink()
	finish := s.start()
	s.last.Await("started")
	link.Set(hung)
	finish()

	own.Await("lock lost")
	s.follow()
	s.wantAddressSetting()
}

func lostByBreak(s *site) {
	own := s.startPod("web-0")
	finish := s.start()
	s.last.Await("started")
	s.launch(own, s.shellFunctions()+"kubectl exec -n shop web-0 -- /locksidecar break report --yes").WantExit(0)
	finish()

	own.Await("lock lost")
	s.follow()
}

func lostAtMaxHold(s *site) {
	own := s.startPod("web-0")
	s.next()
	own.Await("lock lost")
	s.follow()
}

package troubleshooting

import (
	"fmt"
	"net/http"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
)

func init() {
	register(
		walkThrough{heading: "It waits for a holder", run: waitForHolder},
		walkThrough{heading: "The store does not respond", run: waitForStore},
		walkThrough{heading: "The sidecar is not running", run: waitForSidecar},
	)
}

func waitForHolder(s *site) {
	s.startPod("web-0")
	holder := s.startPod("web-1")
	holder.Must(http.StatusCreated, "POST", "/locks/report", "")

	finish := s.start()
	s.last.Await("shop/web-1")
	holder.Must(http.StatusNoContent, "DELETE", "/locks/report", "")
	finish()
}

func waitForStore(s *site) {
	_, setLinks := s.startPodBehindLinks()
	setLinks(hung)

	finish := s.start()
	s.last.Await(s.store.Kind.AddressSetting)
	setLinks(faultproxy.Condition{})
	finish()
	s.wantAddressSetting()
}

func waitForSidecar(s *site) {
	// Another process could take an ephemeral port after the kill, and respond.
	s.startPod("web-0", fmt.Sprint("LISTEN=127.0.0.1:", servertest.FreePort())).Kill()
	s.follow()
}

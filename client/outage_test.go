package client

import (
	"io"
	"net/http"
	"testing"
)

func TestProbeNoticesAFailedStoreAndItsRecovery(t *testing.T) {
	state := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"state":"`+name+`"}`) }
	}
	c, _ := startScripted(t, 0, map[string][]http.HandlerFunc{"GET": {state("unknown"), state("held"), state("unknown")}})

	c.probe(testContext(t), "k")
	wantEqual(t, "an outage is logged", c.outages.failing, true)
	c.probe(testContext(t), "k")
	wantEqual(t, "the recovery is logged", c.outages.failing, false)
	c.probe(testContext(t), "k")
	wantEqual(t, "another outage is logged at once", c.outages.failing, false)
}

package client

import (
	"io"
	"net/http"
	"testing"
)

func TestProbeNoticesAFailedStoreAndItsRecovery(t *testing.T) {
	store := func(name string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"store":"`+name+`"}`) }
	}
	c, _ := startScripted(t, 0, map[string][]http.HandlerFunc{"GET": {store("timeout"), store("ok"), store("timeout")}})

	c.probe(t.Context())
	wantEqual(t, "an outage is logged", len(c.outages.kinds) > 0, true)
	c.probe(t.Context())
	wantEqual(t, "the recovery is logged", len(c.outages.kinds) > 0, false)
	c.probe(t.Context())
	wantEqual(t, "another outage is logged at once", len(c.outages.kinds) > 0, false)
}

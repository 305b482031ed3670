package page

import (
	"net/http"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

func TestPageSaysWhyKeysAreUnavailable(t *testing.T) {
	t.Parallel()
	p := sidecartest.Start(t)
	bound, err := http.Post(p.URL+"/locks/report?bind=connection&owner=exec-4711-abcd", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer bound.Body.Close()
	p.Must(201, "POST", "/locks/invoice?id=42", "")
	p.Must(204, "DELETE", "/locks/invoice?id=42&done=true", "")
	enqueue(t, p, "report", "next", "wait=1h")

	b := newTab(t)
	b.open(p, "/")
	want(b, `[...document.querySelectorAll(".section")].map(s => s.id).join()`, "schedules,lost,waiting,releasing,held,all")
	b.awaitRow("waiting", "report", "shop/web-0 (PID 4711)")

	b.open(p, "/?search=invoice")
	b.click("#load-all")
	b.awaitRow("all", "invoice@42", "done record", "done by shop/web-0")
	b.awaitText("all", "0 locks and 1 done record")
	b.wantNoErrors()
}

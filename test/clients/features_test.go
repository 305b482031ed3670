package clients

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

func semaphore(t *trial) {
	s, d := t.start()
	a := d.hold("key=k", "limit=2")
	b := d.hold("key=k", "limit=2")
	d.start("lock", "key=k", "limit=2").want("error", "kind=held")
	c := d.start("lock", "key=k", "limit=2", "wait_ms=60000")
	s.awaitWaiters(1)

	a.leave()
	c.want("entered")
	s.wantHeld("k", b.token)
	b.leave()
	c.leave()
	s.wantFree("k")
}

func shared(t *trial) {
	s, d := t.start()
	a := d.hold("key=k", "shared=true")
	b := d.hold("key=k", "shared=true")
	writer := d.start("lock", "key=k", "wait_ms=60000")
	s.awaitWaiters(1)

	a.leave()
	s.wantHeld("k", b.token)
	b.leave()
	writer.want("entered")
	d.start("lock", "key=k", "shared=true").want("error", "kind=held")
	writer.leave()
}

func once(t *trial) {
	const id = "id=2026-01-01 a@b/100%"
	s, d := t.start()
	run := func(id string) *task {
		t.Helper()
		k := d.start("once", "key=k", id)
		k.want("entered")
		return k
	}

	// A failed run is repeated, and a run in progress is not.
	run(id).send("fail").want("error", "kind=work")
	a := run(id)
	d.start("once", "key=k", id).want("error", "kind=held")
	a.send("leave").want("ended", "ran=true")

	d.start("once", "key=k", id).want("ended", "ran=false")
	if body := s.Must(http.StatusConflict, "POST", "/locks/k", "id="+escape(id[len("id="):])); !strings.Contains(body, `"done"`) {
		t.Errorf("another client's request for the ID = %s, want the code done", body)
	}
	run("id=other").send("leave").want("ended", "ran=true")

	// An empty ID must not turn into a lock that runs every time.
	d.start("once", "key=k", "id=").want("error", "kind=other")
}

func onceWaitsForOtherRun(t *trial) {
	s, d := t.start()
	crashing := t.driver(s.URL)
	crashing.start("once", "key=k", "id=1", longTTL).want("entered")
	a := d.start("once", "key=k", "id=1", "wait_ms=forever")
	s.awaitWaiters(1)
	b := d.start("once", "key=k", "id=1", "wait_ms=forever")
	s.awaitWaiters(2)

	crashing.Kill()
	a.want("entered")
	a.send("leave").want("ended", "ran=true")
	b.want("ended", "ran=false")
}

func onceLost(t *trial) {
	s, d := t.start()
	a := d.start("once", "key=k", "id=1")
	a.want("entered")
	s.revoke("k@1")
	a.want("lost")
	a.send("leave").want("error", "kind=lost")

	d.start("once", "key=k", "id=1").want("entered")
}

func onceKeep(t *trial) {
	s, d := t.start()
	d.start("once", "key=k", "id=1", "keep_ms=1").want("error", "kind=other") // before the work runs

	a := d.start("once", "key=k", "id=1", "keep_ms=7200000")
	a.want("entered")
	a.send("leave").want("ended", "ran=true")

	var problem struct {
		ExpiresInMS int64 `json:"expires_in_ms"`
	}
	s.decode(s.Must(http.StatusConflict, "POST", "/locks/k", "id=1"), &problem)
	if got := time.Duration(problem.ExpiresInMS) * time.Millisecond; got.Round(10*time.Minute) != 2*time.Hour {
		t.Errorf("the record of the run expires in %v, want about 2h", got)
	}
}

// tokensOf returns the tokens field of a holders event.
func tokensOf(tokens ...int64) string {
	var texts []string
	for _, token := range tokens {
		texts = append(texts, strconv.FormatInt(token, 10))
	}
	return "tokens=" + strings.Join(texts, ",")
}

func holders(t *trial) {
	s, d := t.start()
	d.start("holders", "key=k").want("holders", "notes=", "tokens=")

	first := s.acquire("k", "limit=2&note="+escape(`é "1"`))
	second := s.acquire("k", "limit=2&note=10.0.0.7:80")
	d.start("holders", "key=k").want("holders", `notes=é "1",10.0.0.7:80`, tokensOf(first, second))
}

func watch(t *trial) {
	address := freeAddress()
	s, d := t.start("LISTEN=" + address)
	w := d.start("watch", "key=k")
	w.want("holders", "tokens=")

	token := s.acquire("k", "note=first")
	w.want("holders", "notes=first", tokensOf(token))
	s.release("k", token)
	w.want("holders", "tokens=")

	// The watch survives a restart of the sidecar, and may repeat the state.
	s.Kill()
	s = startSidecar(t.T, "LISTEN="+address)
	token = s.acquire("k", "note=second")
	got := w.next()
	for got.is("holders", "tokens=") {
		got = w.next()
	}
	if !got.is("holders", "notes=second", tokensOf(token)) {
		t.Fatalf("after the restart, the watch wrote %v, want the new holder", got)
	}

	w.send("cancel").wantCanceledEnd()
}

func leader(t *trial) {
	address := freeAddress()
	s, d := t.start("LISTEN=" + address)
	token := s.acquire("k", "")
	a := d.start("lead", "key=k", "note=10.0.0.7:80", longTTL)
	s.awaitWaiters(1)
	s.release("k", token)
	a.want("entered")
	if got := s.wantHeld("k", a.token).Note; got != "10.0.0.7:80" {
		t.Errorf("the leader's note = %q, want 10.0.0.7:80", got)
	}

	// The loop campaigns again after each loss.
	s.revoke("k")
	a.want("lost")
	a.want("entered")
	s.Kill()
	a.want("lost")
	s = startSidecar(t.T, "LISTEN="+address)
	a.want("entered")
	s.wantHeld("k", a.token)

	a.send("cancel").want("canceled")
	a.wantCanceledEnd()
	s.wantFree("k")

	// The loop ends with the work, unless the lock was lost.
	b := d.start("lead", "key=k", longTTL)
	b.want("entered")
	b.send("fail").want("error", "kind=work")
	c := d.start("lead", "key=k", longTTL)
	c.want("entered")
	c.leave()
	s.wantFree("k")
}

func leadEndStopsBackgroundWork(t *trial) {
	s, d := t.start()
	for command, last := range map[string]string{"leave": "ended", "fail": "error"} {
		a := d.start("lead", "key=k", "background=true", longTTL)
		a.want("entered")
		a.wantSilent()

		a.send(command)
		got := []string{a.next().word, a.next().word}
		if !slices.Contains(got, "stopped") || !slices.Contains(got, last) {
			t.Errorf("after %s, the task wrote %v, want stopped and %s", command, got, last)
		}
		s.wantFree("k")
	}
}

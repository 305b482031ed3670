package httpapi

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitForeverKeepsItsPlaceBeyondMaxWait(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		local.MaxWait = time.Minute
		expect(t, remote, "POST /locks/k?owner=holder", 201, "")
		go expect(t, local, "POST /locks/k?wait=forever&owner=first", 201, "")
		time.Sleep(time.Second)
		go expect(t, remote, "POST /locks/k?wait=1h&owner=second", 409, "wait_timeout")

		time.Sleep(10 * time.Minute)
		expect(t, local, "GET /", 200, `"waits_forever":true`)
		expect(t, remote, "DELETE /locks/k?owner=holder", 204, "")
		synctest.Wait()
		expect(t, local, "GET /locks/k?owner=first", 200, "")
		time.Sleep(time.Hour)
	})
}

func TestMaxWaitOfZeroDisablesWaitForever(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, h, _ *handler) {
		h.MaxWait = 0
		expect(t, h, "POST /locks/k?wait=forever", 400, "LOCKSIDECAR_MAX_WAIT disables waiting")
	})
}

func TestWaitAboveMaxWaitNamesForeverOnlyIfThatWorks(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, h, _ *handler) {
		expect(t, h, "POST /locks/k?wait=2h", 400, "wait=forever")
		expect(t, h, "POST /locks/k?wait=2h", 400, "LOCKSIDECAR_MAX_WAIT")

		h.MaxWait = 0
		expect(t, h, "POST /locks/k?wait=2h", 400, "LOCKSIDECAR_MAX_WAIT disables waiting")
		expect(t, h, "POST /locks/k?wait=0", 201, "")
	})
}

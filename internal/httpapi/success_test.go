package httpapi

import (
	"strings"
	"testing"
	"time"
)

func TestLastSuccess(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		expect(t, remote, "GET /last-success/report", 200, `{"last_success":null}`)

		// A job that ends during its pod's termination must be recorded too.
		local.Locks.Drain()
		expect(t, local, "POST /last-success/report?id=a@b&fencing_token=7", 204, "")
		time.Sleep(time.Minute)
		expect(t, remote, "GET /last-success/report", 200, `{"id":"a@b","at":"2000-01-01T00:00:00.000Z","age_ms":60000,`)
		expect(t, remote, "GET /locks?all=true", 200, `"locks":[]`)

		longest := strings.Repeat("k", 510)
		expect(t, remote, "POST /last-success/"+longest+"?id=1&fencing_token=7&keep=366d", 204, "")
		expect(t, local, "GET /last-success/"+longest, 200, `"id":"1"`)
	})
}

func TestLastSuccessIsListedAndDeleted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		const page = "GET /locks?all=true&cursor=start"
		expect(t, local, "POST /last-success/report?id=a@b&fencing_token=7", 204, "")

		expect(t, remote, page, 200, `"locks":[]}`)
		expect(t, remote, page+"&successes=true&prefix=other", 200, `"locks":[]}`)
		expect(t, remote, page+"&successes=true", 200, `"successes":[{"key":"report","last_success":{"id":"a@b"`)
		expect(t, remote, "GET /locks?all=true&successes=true", 400, `"parameter":"successes"`)

		expect(t, remote, "DELETE /last-success/report", 400, `"code":"invalid_id"`)
		expect(t, remote, "DELETE /last-success/report?id=a@b", 204, "")
		expect(t, remote, page+"&successes=true", 200, `"locks":[]}`)
	})
}

func TestDoneNamesAnotherNamespace(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		expect(t, local, "POST /locks/report?id=1", 201, "")
		expect(t, local, "DELETE /locks/report?id=1&done=true", 204, "")

		for namespace, want := range map[string]bool{"shop": false, "staging": true, "": false} {
			remote.Holder = "eu/web-1"
			remote.Namespace = namespace
			body := expect(t, remote, "POST /locks/report?id=1", 409, `"code":"done"`).Body.String()
			if got := strings.Contains(body, `"other_namespace":"shop"`); got != want {
				t.Errorf("the response in %q names the namespace shop = %v, want %v: %s", namespace, got, want, body)
			}
		}
	})
}

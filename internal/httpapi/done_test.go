package httpapi

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

func TestRunOnceByID(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, remote *handler) {
		expect(t, local, "POST /locks/mail?id=a@b&note=n", 201, `"key":"mail@a%40b"`)
		expect(t, local, "GET /locks/mail?id=a@b", 200, `"note":"n"`)
		expect(t, local, "PATCH /locks/mail@a%2540b?ttl=1m", 200, `"ttl_ms":60000`)
		expect(t, remote, "POST /locks/mail?id=a@b", 409, `"code":"held"`)
		expect(t, remote, "POST /locks/mail", 201, `"key":"mail"`)

		// A failure records nothing.
		expect(t, local, "DELETE /locks/mail?id=a@b&done=false&keep=1h", 204, "")
		expect(t, local, "POST /locks/mail?id=a@b&note=n", 201, "")

		go expect(t, remote, "POST /locks/mail?id=a@b&wait=forever&bind=connection", 409, `"code":"done"`)
		synctest.Wait()
		expect(t, local, "DELETE /locks/mail?id=a@b&done=true", 204, "")
		synctest.Wait()

		response := expect(t, remote, "POST /locks/mail?id=a@b", 409, `"holder":{"pod":"shop/web-0"`)
		if body := response.Body.String(); !strings.Contains(body, `"note":"n"},"expires_in_ms":86400000`) {
			t.Errorf("body = %s, want the note and a retention of 24 h", body)
		}
		expect(t, remote, "GET /locks?all=true&prefix=mail@", 200, `{"locks":[{"key":"mail@a%40b","state":"min_hold"`)
		expect(t, remote, "GET /locks?all=true&prefix=mail@", 200, `"done":true}]`)
		expect(t, remote, "GET /locks?all=true&cursor=start&prefix=other", 200, `"locks":[]`)

		expect(t, remote, "DELETE /done/mail", 404, `"code":"not_done"`)
		expect(t, remote, "DELETE /done/mail?id=a@b", 204, "")
		expect(t, remote, "POST /locks/mail?id=a@b", 201, "")
	})
}

func TestRunParametersAreChecked(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, local, _ *handler) {
		expect(t, local, "POST /locks/pool?limit=2", 201, "")
		for request, code := range map[string]string{
			"POST /locks/k?id=":                            "invalid_id",
			"POST /locks/k?id=%20":                         "invalid_id",
			"POST /locks/k?id=1%0D":                        "invalid_id",
			"POST /locks/k?id=" + strings.Repeat("x", 511): "invalid_id",
			"POST /locks/k?id=1&limit=2":                   "invalid_id",
			"POST /locks/k?id=1&shared=true":               "invalid_id",
			"POST /locks/k?id=1&min_hold=1h":               "invalid_id",
			"DELETE /done/k?id=":                           "invalid_id",
			"DELETE /locks/k?done=maybe":                   "invalid_done",
			"DELETE /locks/k?done=true&min_hold=1h":        "invalid_done",
			"DELETE /locks/pool?done=true":                 "invalid_done",
			"DELETE /locks/k?keep=1h":                      "invalid_keep",
			"DELETE /locks/k?done=true&keep=0":             "invalid_keep",
			"DELETE /locks/k?done=true&keep=367d":          "invalid_keep",
			"GET /locks?prefix=k":                          "invalid_parameter",
		} {
			expect(t, local, request, http.StatusBadRequest, `"code":"`+code+`"`)
		}
		expect(t, local, "GET /locks/pool", 200, "")
	})
}

package compatibility

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

// recorder sends requests to a sidecar and collects the facts of the responses.
type recorder struct {
	t       *testing.T
	sidecar *sidecar
	count   int // numbers the requests, since some are sent more than once
	facts   []string
}

// send sends each "METHOD TARGET" twice: for a JSON and for a text response.
func (r *recorder) send(requests ...string) {
	for _, request := range requests {
		method, target, _ := strings.Cut(request, " ")
		r.record(request, r.sidecar.Call(method, target))
		r.record(request+" as text", r.sidecar.callAccepting(r.t, "text/plain", method, target))
	}
}

func (r *recorder) stream(method, target string, onOpen func()) {
	r.record(method+" "+target+" as a stream", r.sidecar.stream(r.t, method, target, onOpen))
}

// firstEvent opens a stream that does not end by itself, and records its first event.
func (r *recorder) firstEvent(target string) {
	request, err := http.NewRequestWithContext(r.t.Context(), "GET", r.sidecar.URL+target, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	request.Header.Set("Accept", "text/event-stream")
	raw, err := http.DefaultClient.Do(request)
	if err != nil {
		r.t.Fatal(err)
	}
	defer raw.Body.Close()

	var lines []string
	for scanner := bufio.NewScanner(raw.Body); scanner.Scan() && scanner.Text() != ""; {
		lines = append(lines, scanner.Text())
	}
	r.record("GET "+target+" as a stream", response{Status: raw.StatusCode, Header: raw.Header, Body: strings.Join(lines, "\n")})
}

// wantFacts checks that the requests had the effects for which they were written.
func (r *recorder) wantFacts(facts ...string) {
	for _, want := range facts {
		if !slices.ContainsFunc(r.facts, func(fact string) bool { return strings.HasSuffix(fact, ": "+want) }) {
			r.t.Errorf("%s: no response has %s", r.sidecar.name, want)
		}
	}
}

// sendRaw sends POST /locks/k with the given headers and body, byte for byte.
func (r *recorder) sendRaw(name, headersAndBody string) {
	conn, err := net.Dial("tcp", strings.TrimPrefix(r.sidecar.URL, "http://"))
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()

	fmt.Fprint(conn, "POST /locks/k HTTP/1.1\r\nHost: localhost\r\n"+headersAndBody)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		r.t.Fatal(err)
	}
	r.record(name, sidecartest.ReadResponse(resp))
}

func (r *recorder) record(request string, resp response) {
	if resp.Status == 0 {
		r.t.Errorf("%s: %s: %s", r.sidecar.name, request, resp.Body)
	}

	r.count++
	for _, fact := range responseFacts(resp) {
		r.facts = append(r.facts, fmt.Sprintf("%d. %s: %s", r.count, request, fact))
	}
}

// responseFacts describes the status, headers and body of a response.
func responseFacts(resp response) []string {
	facts := []string{fmt.Sprint("status ", resp.Status)}
	for name, values := range resp.Header {
		switch name {
		case "Date", "Content-Length": // set by net/http
		case "Lock-Fencing-Token", "Content-Security-Policy": // the value varies
			facts = append(facts, name)
		case "Allow": // a route may gain methods
			for method := range strings.SplitSeq(strings.Join(values, ", "), ", ") {
				facts = append(facts, name+": "+method)
			}
		default:
			facts = append(facts, name+": "+strings.Join(values, ", "))
		}
	}

	switch contentType := resp.Header.Get("Content-Type"); {
	case strings.HasSuffix(contentType, "json"):
		facts = append(facts, jsonFacts(resp.Body)...)
	case strings.HasPrefix(contentType, "text/plain"):
		facts = append(facts, findAll(resp.Body, `^(\w+)=`)...)
	case contentType == "text/event-stream":
		for event := range strings.SplitSeq(resp.Body, "\n\n") {
			name, data, _ := strings.Cut(event, "\ndata: ")
			for _, fact := range jsonFacts(data) {
				facts = append(facts, name+": "+fact)
			}
		}
	}
	return facts
}

// Only the type of these fields is compared.
var (
	varyingField = anchored(`fencing_token|.*_at|at|since|version|commit|go|renewals|queue_length|(age|valid|held|oldest|expires|free|for).*_ms`)
	proseField   = anchored(`title|detail|warnings`)
)

// jsonFacts returns "path = value" for each field of a JSON object.
func jsonFacts(text string) []string {
	var object map[string]any
	if err := json.Unmarshal([]byte(text), &object); err != nil {
		return []string{"not JSON"}
	}
	return valueFacts("", "", object)
}

func valueFacts(path, name string, value any) []string {
	var facts []string
	switch typed := value.(type) {
	case map[string]any:
		delete(typed, "waited_ms") // it is absent after a wait of less than 1 ms; see waitedGrant
		for name, field := range typed {
			facts = append(facts, valueFacts(path+"."+name, name, field)...)
		}
		return facts
	case []any:
		for _, element := range typed {
			facts = append(facts, valueFacts(path+"[]", name, element)...)
		}
		value = "array"
	}

	if varyingField.MatchString(name) || proseField.MatchString(name) {
		value = fmt.Sprintf("any %T", value)
	}
	return append(facts, fmt.Sprintf("%s = %v", strings.TrimPrefix(path, "."), value))
}

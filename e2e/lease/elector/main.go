// Command elector puts client-go's leader election behind HTTP, as the baseline of the
// benchmark. POST /locks/NAME returns when the process leads, and DELETE resigns.
package main

import (
	"flag"
	"log"
	"net/http"
	"sync/atomic"

	"github.com/locksidecar/locksidecar/e2e/lease"
)

func main() {
	listen := flag.String("listen", "", "`address` to serve on; also the identity")
	server := flag.String("server", "", "`URL` of the API server")
	credentials := flag.String("credentials", "", "`directory` with token and ca.crt")
	namespace := flag.String("namespace", "", "`name` of the Lease's namespace")
	flag.Parse()

	client, err := lease.NewClient(*server, *credentials)
	if err != nil {
		log.Fatal(err)
	}

	var current atomic.Pointer[lease.Campaign]
	http.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	http.HandleFunc("POST /locks/{name}", func(w http.ResponseWriter, r *http.Request) {
		campaign := lease.Candidate{
			Client:    client,
			Namespace: *namespace,
			Name:      r.PathValue("name"),
			Identity:  *listen,
			Timing:    lease.DefaultTiming,
			Releases:  true,
		}.Start()
		current.Store(campaign)
		<-campaign.Elected
		w.WriteHeader(http.StatusCreated)
	})
	http.HandleFunc("DELETE /locks/{name}", func(w http.ResponseWriter, _ *http.Request) {
		current.Load().Stop()
		w.WriteHeader(http.StatusNoContent)
	})
	log.Fatal(http.ListenAndServe(*listen, nil))
}

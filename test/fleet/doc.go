// Package fleet tests how each store treats many sidecars, dead sidecars and a slow or broken
// server. One list of scenarios, in scenarios_test.go, runs the binary against each store.
// schedule_test.go runs a scheduled job on each. expiry_test.go and late_kill_test.go let locks expire.
//
// Run it with `make test-fleet`. To select a store and a scenario:
//
//	go -C test test ./fleet -v -run '/etcd/killed'
package fleet

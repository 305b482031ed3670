// The Go client. It requires no other module, so that adding it to an application does not
// change the versions of that application's dependencies.
module github.com/locksidecar/locksidecar/client

go 1.27.0

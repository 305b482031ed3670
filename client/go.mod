// The Go client. It requires no other module, so that adding it to an application changes
// neither that application's dependencies nor its Go version.
module github.com/locksidecar/locksidecar/client

go 1.23

// Package kubernetes tests the Kubernetes store against a real kube-apiserver. Run it with
// make test-kubernetes.
package kubernetes

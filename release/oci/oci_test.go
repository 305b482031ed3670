package oci

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestRootCertificates(t *testing.T) {
	for system, path := range map[string]string{
		"Debian": "etc/ssl/certs/ca-certificates.crt",
		"Fedora": "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
		"macOS":  "etc/ssl/cert.pem",
	} {
		got, err := rootCertificates(fstest.MapFS{path: {Data: []byte("bundle")}})
		if err != nil || string(got) != "bundle" {
			t.Errorf("%s: certificates = %q, error = %v; want the content of %s", system, got, err, path)
		}
	}
}

func TestMissingRootCertificates(t *testing.T) {
	if _, err := rootCertificates(fstest.MapFS{}); err == nil || !strings.Contains(err.Error(), "docker build") {
		t.Errorf("error = %v, want the advice to use docker build", err)
	}
}

package etcd

import (
	"regexp"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
)

// This file explains failures of TLS. gRPC keeps only the text of a connection's error, so
// suspectTLS matches text. It selects only the message, never the reason.

var tlsAdvice = diagnosis.TLSAdvice{
	Unverified: store.Advice("etcd's certificate cannot be verified; check LOCKSIDECAR_ETCD_TLS_CA_FILE, " +
		"and that the certificate is not expired and names the host in LOCKSIDECAR_ETCD_ADDRS"),

	Refused: store.Advice("etcd refused the TLS handshake; if it requires a client certificate, " +
		"check that LOCKSIDECAR_ETCD_TLS_CERT_FILE has one that is not expired, from a CA that etcd trusts"),
}

// A proxy also closes connections if etcd is down, so these messages keep the general advice.
const (
	orProxy = ", or a proxy or service mesh may not be ready"

	errMayRequireTLS = store.Public("the server closed a plain-text connection; it may require TLS (LOCKSIDECAR_ETCD_TLS)" + orProxy)
	errMayLackTLS    = store.Public("TLS handshake failed; the port may not use TLS (LOCKSIDECAR_ETCD_TLS)" + orProxy)

	errMayRefuseCertificate = store.Public("the server closed the connection after the TLS handshake; " +
		"it may require a valid client certificate (LOCKSIDECAR_ETCD_TLS_CERT_FILE)" + orProxy)
)

var (
	failedTLSHandshake = regexp.MustCompile(`authentication handshake failed: .*(EOF|connection reset|broken pipe|not look like a TLS handshake)`)

	// The preface is a server's first message. gRPC reports the end of an established connection
	// as "error reading from server".
	closedBeforePreface = regexp.MustCompile(`error reading server preface: .*(EOF|connection reset)|write: (broken pipe|connection reset)`)
)

// suspectTLS returns the possible causes if a server has ended a new connection without saying
// why, or else nil. A sidecar that has been connected before agrees with the server on using TLS,
// but its certificate can have expired since.
//
// In TLS 1.3, the server checks a client certificate after the client's handshake has ended. It
// then sends an alert and closes the connection. If our write fails first, we never read that alert.
func suspectTLS(err error, usesTLS, connectedBefore bool) store.PublicError {
	switch text := err.Error(); {
	case failedTLSHandshake.MatchString(text):
		if !connectedBefore {
			return errMayLackTLS
		}
	case closedBeforePreface.MatchString(text):
		if usesTLS {
			return errMayRefuseCertificate
		}
		if !connectedBefore {
			return errMayRequireTLS
		}
	}
	return nil
}

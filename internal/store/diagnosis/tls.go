package diagnosis

import (
	"cmp"
	"crypto/x509"
	"errors"
	"strings"

	"github.com/locksidecar/locksidecar/internal/store"
)

// TLSAdvice has a store's messages for the failures of a TLS handshake.
type TLSAdvice struct {
	Unverified store.PublicError // the server's certificate was not accepted
	Refused    store.PublicError // the server sent an alert, as for an invalid client certificate

	// These are optional. Each replaces Unverified for one cause.
	WrongName store.PublicError
	UnknownCA store.PublicError
	Expired   store.PublicError
}

// Explain returns the message for an error that proves a failure of TLS, or else nil.
//
// It matches text, because crypto/tls exports no type for an alert, and gRPC keeps only the text
// of a connection's error. TestExplainTLS fails if Go changes that text.
func (a TLSAdvice) Explain(err error) store.PublicError {
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "tls: failed to verify certificate"):
		return cmp.Or(a.explainCause(err), a.Unverified)
	case strings.Contains(err.Error(), "remote error: tls: "):
		return a.Refused
	}
	return nil
}

// explainCause returns the optional message for the cause of a failed verification, or nil.
func (a TLSAdvice) explainCause(err error) store.PublicError {
	_, wrongName := errors.AsType[x509.HostnameError](err)
	_, unknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case wrongName:
		return a.WrongName
	case unknownCA:
		return a.UnknownCA
	case isInvalid && invalid.Reason == x509.Expired:
		return a.Expired
	}
	return nil
}

package diagnosis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// connect returns the error of a client that connects to a TLS server and reads from it.
func connect(t *testing.T, client, server *tls.Config) error {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", server)
	verify.NoError(t, err)
	defer listener.Close()

	go func() {
		if conn, err := listener.Accept(); err == nil {
			_, _ = conn.Write([]byte("x"))
			_ = conn.Close()
		}
	}()

	conn, err := tls.Dial("tcp", listener.Addr().String(), client)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = io.ReadAll(conn)
	return err
}

func TestExplainTLS(t *testing.T) {
	const (
		unverified = store.Advice("unverified")
		refused    = store.Advice("refused")
		wrongName  = store.Advice("wrong name")
		unknownCA  = store.Advice("unknown CA")
		expired    = store.Advice("expired")
	)
	detailed := TLSAdvice{Unverified: unverified, Refused: refused, WrongName: wrongName, UnknownCA: unknownCA, Expired: expired}
	brief := TLSAdvice{Unverified: unverified, Refused: refused}

	ca := servertest.NewCA(t)
	client := &tls.Config{RootCAs: ca.Pool()}
	server := &tls.Config{Certificates: ca.Certificates(t)}
	mutual := &tls.Config{Certificates: ca.Certificates(t), ClientAuth: tls.RequireAnyClientCert}

	errUnknownCA := connect(t, &tls.Config{RootCAs: servertest.NewCA(t).Pool()}, server)
	errAlert := connect(t, client, mutual)
	errDown := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}

	for name, tt := range map[string]struct {
		err                     error
		wantDetailed, wantBrief store.PublicError
	}{
		"success":                  {connect(t, client, server), nil, nil},
		"unknown CA":               {errUnknownCA, unknownCA, unverified},
		"wrapped":                  {fmt.Errorf("connect: %w", errUnknownCA), unknownCA, unverified},
		"only the text":            {errors.New(errUnknownCA.Error()), unverified, unverified},
		"wrong name":               {connect(t, &tls.Config{RootCAs: ca.Pool(), ServerName: "other.invalid"}, server), wrongName, unverified},
		"expired":                  {connect(t, client, &tls.Config{Certificates: ca.IssuingExpired().Certificates(t)}), expired, unverified},
		"another cause":            {&tls.CertificateVerificationError{Err: errors.New("malformed")}, unverified, unverified},
		"alert in TLS 1.3":         {errAlert, refused, refused},
		"alert in TLS 1.2":         {connect(t, &tls.Config{RootCAs: ca.Pool(), MaxVersion: tls.VersionTLS12}, mutual), refused, refused},
		"alert of the second host": {errors.Join(errDown, errAlert), refused, refused},
		"server is down":           {errDown, nil, nil},
		"closed connection":        {io.EOF, nil, nil},
		"timeout":                  {context.DeadlineExceeded, nil, nil},
	} {
		if got := detailed.Explain(tt.err); got != tt.wantDetailed {
			t.Errorf("%s: Explain(%v) = %v, want %v", name, tt.err, got, tt.wantDetailed)
		}
		if got := brief.Explain(tt.err); got != tt.wantBrief {
			t.Errorf("%s: without the optional messages, Explain(%v) = %v, want %v", name, tt.err, got, tt.wantBrief)
		}
	}
}

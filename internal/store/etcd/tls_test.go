package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"google.golang.org/grpc"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// pingWith uses no TLS if tlsConfig is nil.
func pingWith(t *testing.T, tlsConfig *tls.Config, addrs ...string) error {
	config := Config{Addrs: addrs}
	if tlsConfig != nil {
		config.TLS = func() (*tls.Config, error) { return tlsConfig, nil }
	}
	s := open(t, config)
	return s.Ping(t.Context())
}

func publicMessage(err error) string {
	if public, ok := errors.AsType[store.PublicError](err); ok {
		return public.PublicMessage()
	}
	return ""
}

func wantExplanation(t *testing.T, err error, text string) {
	t.Helper()
	wantRefusal(t, "Ping", err, store.ReasonUnavailable)
	if got := publicMessage(err); !strings.Contains(got, text) {
		t.Errorf("public message = %q, want it to contain %q; error = %v", got, text, err)
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	ca := servertest.NewCA(t)
	otherCA := servertest.NewCA(t)
	valid := &tls.Config{RootCAs: ca.Pool(), Certificates: ca.Certificates(t)}
	member := startSingle(t)
	addr := member.ListenWithTLS(ca)

	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for name, certificates := range map[string][]tls.Certificate{
			"missing":    nil,
			"expired":    ca.IssuingExpired().Certificates(t),
			"another CA": otherCA.Certificates(t),
		} {
			t.Run(tls.VersionName(version)+"/client certificate/"+name, func(t *testing.T) {
				err := pingWith(t, &tls.Config{RootCAs: ca.Pool(), Certificates: certificates, MaxVersion: version}, addr)
				wantExplanation(t, err, "LOCKSIDECAR_ETCD_TLS_CERT_FILE")
			})
		}
	}

	t.Run("TLS to a plain port", func(t *testing.T) {
		wantExplanation(t, pingWith(t, valid, member.Addr()), "(LOCKSIDECAR_ETCD_TLS)")
	})
	t.Run("plain to a TLS port", func(t *testing.T) {
		wantExplanation(t, pingWith(t, nil, addr), "(LOCKSIDECAR_ETCD_TLS)")
	})

	t.Run("a closed connection hides no verified cause", func(t *testing.T) {
		distrusting := &tls.Config{RootCAs: otherCA.Pool()}
		verify.Error(t, pingWith(t, distrusting, servertest.StartClosingProxy(t, nil), addr), tlsAdvice.Unverified)
	})

	t.Run("reload", func(t *testing.T) {
		var current atomic.Pointer[tls.Config]
		current.Store(&tls.Config{RootCAs: otherCA.Pool(), Certificates: valid.Certificates})
		s := open(t, Config{Addrs: []string{addr}, TLS: func() (*tls.Config, error) { return current.Load(), nil }})
		verify.Error(t, s.Ping(t.Context()), tlsAdvice.Unverified)

		current.Store(valid)
		awaitReady(t, s)
	})

	member.Kill()
	err := pingWith(t, valid, addr)
	wantErrorContaining(t, err, syscall.ECONNREFUSED.Error())
	verify.Equal(t, "public message while etcd is down", publicMessage(err), "")
}

func TestClosedConnectionKeepsTheGeneralAdvice(t *testing.T) {
	t.Parallel()
	ca := servertest.NewCA(t)
	client := &tls.Config{RootCAs: ca.Pool()}
	server := &tls.Config{Certificates: ca.Certificates(t), NextProtos: []string{"h2"}}

	for name, tt := range map[string]struct {
		client, server *tls.Config
		want           string
	}{
		"without TLS":              {nil, nil, "(LOCKSIDECAR_ETCD_TLS)"},
		"during the TLS handshake": {client, nil, "(LOCKSIDECAR_ETCD_TLS)"},
		"after the TLS handshake":  {client, server, "LOCKSIDECAR_ETCD_TLS_CERT_FILE"},
	} {
		t.Run(name, func(t *testing.T) {
			err := pingWith(t, tt.client, servertest.StartClosingProxy(t, tt.server))
			wantExplanation(t, err, tt.want)
			verify.Equal(t, "the error has its own advice", store.HasAdvice(err), false)
		})
	}
}

// A proxy closes connections while its member restarts.
func TestOutageOfAKnownMemberIsNoTLSMismatch(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	member, closing := startSingle(t), servertest.StartClosingProxy(t, nil)
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		if down.Load() {
			addr = closing
		}
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	s := open(t, Config{dialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)}}, member)
	awaitReady(t, s)

	down.Store(true)
	member.Kill()
	verify.Eventually(t, "a new connection has been closed", func() bool {
		err := s.Ping(t.Context())
		verify.Equal(t, fmt.Sprint("public message of ", err), publicMessage(err), "")
		return strings.Contains(fmt.Sprint(err), "server preface")
	})
}

package postgres

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/testutil/postgrestest"
	"github.com/locksidecar/locksidecar/internal/testutil/servertest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func writePEM(t *testing.T, path, content string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func newPEM(t *testing.T, content string) string {
	return writePEM(t, filepath.Join(t.TempDir(), "a+b.pem"), content)
}

func issue(t *testing.T, ca *servertest.CA) (cert, key string) {
	certPEM, keyPEM := ca.Issue(t)
	return string(certPEM), string(keyPEM)
}

func encrypt(t *testing.T, key, password string) string {
	block, _ := pem.Decode([]byte(key))
	//lint:ignore SA1019 users have such keys
	block, err := x509.EncryptPEMBlock(rand.Reader, "EC PRIVATE KEY", block.Bytes, []byte(password), x509.PEMCipherAES256)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(block))
}

// connectOnce returns the error of one connection.
func connectOnce(t *testing.T, url string) error {
	config, _, err := parseURL(url)
	if err != nil {
		return err
	}
	conn, err := pgx.ConnectConfig(request(t), config.ConnConfig)
	if err != nil {
		return err
	}
	return conn.Close(request(t))
}

func TestRotatedCertificateChangesTheCredentials(t *testing.T) {
	ca := servertest.NewCA(t)
	certFile, keyFile := newPEM(t, ""), newPEM(t, "")
	read := func() string {
		config, _, err := parseURL("postgres://u@h/d?sslmode=require&sslcert=" + certFile + "&sslkey=" + keyFile)
		if err != nil {
			t.Fatal(err)
		}
		return credentialsOf(config.ConnConfig)
	}
	rotate := func() {
		cert, key := issue(t, ca)
		writePEM(t, certFile, cert)
		writePEM(t, keyFile, key)
	}

	rotate()
	before := read()
	verify.Equal(t, "the same files are the same credentials", read() == before, true)
	rotate()
	verify.Equal(t, "a new certificate changes the credentials", read() != before, true)
}

// The modes are those of https://www.postgresql.org/docs/current/libpq-ssl.html.
func TestModesThatVerifyTheServer(t *testing.T) {
	t.Parallel()
	ca := servertest.NewCA(t)
	ca.Hosts = []string{"db.invalid"}
	server := postgrestest.Start(t)
	server.EnableTLS(ca)
	right, wrong := newPEM(t, string(ca.CertPEM)), newPEM(t, string(servertest.NewCA(t).CertPEM))
	commented := newPEM(t, string(servertest.NewCA(t).CertPEM)+"# "+string(ca.CertPEM))

	for parameters, connects := range map[string]bool{
		"sslmode=allow&sslrootcert=" + wrong:                              true,
		"sslmode=prefer&sslrootcert=" + wrong:                             true,
		"sslmode=require":                                                 true,
		"sslmode=require&sslrootcert=" + right:                            true,
		"sslmode=require&sslrootcert=" + right + "&":                      true,
		"sslmode=require&sslrootcert=" + wrong:                            false,
		"sslmode=require&sslrootcert=" + wrong + "&sslrootcert=":          true,
		"sslmode=require&sslrootcert=&sslrootcert=" + wrong:               false,
		"sslmode=require&%73slrootcert=" + wrong:                          false,
		"sslmode=require&sslrootcert=system&sslrootcert=" + right:         true,
		"sslmode=require&sslrootcert=" + right + "& sslrootcert=" + wrong: false,
		"sslmode=require&sslrootcert=" + commented:                        false,
		"sslmode=require&sslrootcert=system":                              false,
		"sslmode=require&host=/missing,127.0.0.1&sslrootcert=" + right:    true,
		"sslmode=require&host=/missing,127.0.0.1&sslrootcert=" + wrong:    false,
		"ssl=true&sslrootcert=" + right:                                   true,
		"ssl=true&sslrootcert=" + wrong:                                   false,
		"sslmode=verify-ca&sslrootcert=" + right:                          true,
		"sslmode=verify-ca&sslrootcert=" + wrong:                          false,
		"sslmode=verify-full&sslrootcert=" + right:                        false,

		"sslmode=verify-full&host=db.invalid&hostaddr=127.0.0.1&sslrootcert=" + right: true,
		"sslmode=verify-full&host=db.invalid&hostaddr=127.0.0.1&sslrootcert=" + wrong: false,

		"host=db.invalid&hostaddr=127.0.0.1&sslmode=verify-full&sslrootcert=" + right + "&sslrootcert=system": false,
	} {
		err := connectOnce(t, server.URL()+"&"+parameters)
		if connects && err != nil || !connects && !strings.Contains(fmt.Sprint(err), "x509") {
			t.Errorf("%s: error = %v, want a connection (%t) or else a failed verification", parameters, err, connects)
		}
	}
}

// The test runs the binary, because a process reads the system's CAs only once.
func TestCertificatesFromACAThatTheSystemTrusts(t *testing.T) {
	t.Parallel()
	ca := servertest.NewCA(t)
	ca.Hosts = []string{"db.invalid"}
	valid := postgrestest.Start(t)
	valid.EnableTLS(ca)
	ca.Expired = true
	expired := postgrestest.Start(t)
	expired.EnableTLS(ca)

	right, wrong := newPEM(t, string(ca.CertPEM)), newPEM(t, string(servertest.NewCA(t).CertPEM))
	const ownName = "&host=db.invalid&hostaddr=127.0.0.1"

	for name, tt := range map[string]struct {
		server     *postgrestest.Server
		parameters string
		accepted   bool
	}{
		"verify-ca without a CA file":              {valid, "sslmode=verify-ca", false},
		"verify-ca without a CA file, by its name": {valid, "sslmode=verify-ca" + ownName, true},
		"verify-ca with the CA file":               {valid, "sslmode=verify-ca&sslrootcert=" + right, true},
		"require with the CA file":                 {valid, "sslmode=require&sslrootcert=" + right, true},
		"require without a CA file":                {valid, "sslmode=require", true},
		"require with another CA file":             {valid, "sslmode=require&sslrootcert=" + wrong, false},
		"verify-ca with another CA file":           {valid, "sslmode=verify-ca&sslrootcert=" + wrong, false},
		"verify-ca on the second host":             {valid, "sslmode=verify-ca&host=/missing,127.0.0.1&sslrootcert=" + wrong, false},
		"verify-full":                              {valid, "sslmode=verify-full", false},
		"verify-ca after the expiry":               {expired, "sslmode=verify-ca&sslrootcert=" + right, false},
		"verify-full after the expiry":             {expired, "sslmode=verify-full" + ownName, false},
	} {
		t.Run(name, func(t *testing.T) {
			settings := []string{"POSTGRES_URL=" + tt.server.URL() + "&" + tt.parameters, "STORE_TIMEOUT=30s"}
			cmd := sidecartest.Command(t, sidecartest.Binary(t), settings, "exec", "--direct", "-n", "k", "--", "true")
			cmd.Env = append(cmd.Env, "SSL_CERT_FILE="+right)

			job := sidecartest.Launch(t, cmd)
			if tt.accepted {
				job.WantExit(0)
			} else {
				job.WantExit(69, string(untrustedMessage))
			}
		})
	}
}

func TestClientCertificates(t *testing.T) {
	t.Parallel()
	ca := servertest.NewCA(t)
	server := postgrestest.Start(t)
	server.EnableTLS(ca)
	server.RequireClientCertificate(ca)
	root := string(ca.CertPEM)
	cert, key := issue(t, ca)
	urlWith := func(rootFile, certFile, keyFile string) string {
		return server.URL() + "&sslmode=verify-full&sslrootcert=" + rootFile + "&sslcert=" + certFile + "&sslkey=" + keyFile
	}

	t.Run("are read as people save them", func(t *testing.T) {
		windows := func(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") }
		utf16 := func(text string) string {
			var encoded []byte
			for _, r := range windows(text) {
				encoded = binary.LittleEndian.AppendUint16(encoded, uint16(r))
			}
			return string(encoded)
		}
		encrypted := encrypt(t, key, "a&b+c")

		for name, files := range map[string][3]string{
			"plain":                                   {root, cert, key},
			"a CA with a byte order mark":             {windows(root), cert, key},
			"a certificate with a byte order mark":    {root, windows(cert), key},
			"a key with a byte order mark":            {root, cert, windows(key)},
			"UTF-16":                                  {utf16(root), utf16(cert), utf16(key)},
			"the key before the certificate":          {root, key + cert, key + cert},
			"the certificate before the key":          {root, cert + key, cert + key},
			"an encrypted key with CRLF":              {root, cert, windows(encrypted)},
			"an encrypted key":                        {root, cert, encrypted},
			"the certificate before an encrypted key": {root, cert + encrypted, cert + encrypted},
		} {
			url := urlWith(newPEM(t, files[0]), newPEM(t, files[1]), newPEM(t, files[2])) + "&sslpassword=a%26b+c"
			if err := connectOnce(t, url); err != nil {
				t.Errorf("%s: error = %v, want nil", name, err)
			}
		}
	})

	t.Run("follow sslcertmode", func(t *testing.T) {
		verify.NoError(t, connectOnce(t, urlWith(newPEM(t, root), newPEM(t, cert), newPEM(t, key))+"&sslcertmode=require"))
		wantRejection(t, connectOnce(t, urlWith(newPEM(t, root), "/missing", "/missing")+"&sslcertmode=disable"))
	})

	t.Run("are named when the server refuses them", func(t *testing.T) {
		ca.Expired = true
		expiredCert, expiredKey := issue(t, ca)
		ca.Expired = false
		wrongCert, wrongKey := issue(t, servertest.NewCA(t))

		// In TLS 1.3, the client writes before it reads the alert, and can get a reset instead.
		for cert, key := range map[string]string{expiredCert: expiredKey, wrongCert: wrongKey} {
			url := urlWith(newPEM(t, root), newPEM(t, cert), newPEM(t, key)) + "&ssl_max_protocol_version=TLSv1.2"
			for _, hosts := range []string{"", "&host=/missing,127.0.0.1"} {
				wantKind(t, open(t, newConfig(url+hosts)).Ping(request(t)), store.ReasonUnavailable, handshakeMessage)
			}
		}

		// Go also sends no certificate if the server does not list the name of its CA.
		p := open(t, newConfig(urlWith(newPEM(t, root), "", "")))
		wantKind(t, p.Ping(request(t)), store.ReasonAuthFailed, clientCertMessage)
	})

	t.Run("can rotate", func(t *testing.T) {
		wrongCert, wrongKey := issue(t, servertest.NewCA(t))
		certFile, keyFile := newPEM(t, wrongCert), newPEM(t, wrongKey)
		p := open(t, newConfig(urlWith(newPEM(t, root), certFile, keyFile)))
		if err := p.Ping(request(t)); err == nil {
			t.Fatal("Ping with a certificate of another CA = nil, want an error")
		}

		writePEM(t, certFile, cert)
		writePEM(t, keyFile, key)
		p.awaitReady()
	})
}

func TestUnusableTLSFiles(t *testing.T) {
	cert, key := issue(t, servertest.NewCA(t))
	certFile, encrypted, empty := newPEM(t, cert), newPEM(t, encrypt(t, key, "secret")), newPEM(t, "")

	for parameters, want := range map[string]string{
		"sslrootcert=" + empty:                         empty,
		"sslcert=" + certFile:                          "sslkey",
		"sslkey=" + encrypted:                          "sslcert",
		"sslcert=" + certFile + "&sslkey=" + empty:     empty,
		"sslcert=" + certFile + "&sslkey=" + encrypted: "set sslpassword",

		"sslcert=" + certFile + "&sslkey=" + encrypted + "&sslpassword=other-secret": "sslpassword",
	} {
		_, _, err := parseURL("postgres://u@h/d?sslmode=require&" + parameters)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("%s: error = %v, want one with %q, and without the password", parameters, err, want)
		}
	}
}

package kubetest

import (
	"crypto/tls"
	"os"
	"path/filepath"

	"github.com/locksidecar/locksidecar/internal/store/kubernetes"
)

// StoreConfig returns the configuration of a store that uses the namespace, with the default
// key prefix. The URL is that of the server or of a proxy.
func (n *Namespace) StoreConfig(url, holder string) kubernetes.Config {
	return kubernetes.Config{
		Server:    url,
		Namespace: n.Name,
		KeyPrefix: "lock:",
		Holder:    holder,
		Token: func() (string, error) {
			token, err := os.ReadFile(filepath.Join(n.CredentialsDir, "token"))
			return string(token), err
		},
		TLS: func() (*tls.Config, error) { return &tls.Config{RootCAs: n.server.ca.Pool()}, nil },
	}
}

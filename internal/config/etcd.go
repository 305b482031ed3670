package config

import (
	"strings"

	"github.com/locksidecar/locksidecar/internal/base/usertext"
)

type etcdStore struct{}

func (etcdStore) name() string        { return KindEtcd }
func (etcdStore) kinds() []string     { return []string{KindEtcd} }
func (etcdStore) prefixes() []string  { return []string{Prefix + "ETCD_"} }
func (etcdStore) selectors() []string { return []string{Prefix + "ETCD_ADDRS"} }

func (etcdStore) usesTLS(s Settings) bool { return s.EtcdTLS }

func (etcdStore) location(s Settings) string {
	var addrs []string
	for _, addr := range s.EtcdAddrs {
		addrs = append(addrs, string(addr))
	}
	return strings.Join(addrs, ",")
}

func (etcdStore) advice(Settings) advice {
	return advice{
		address:     "etcd is running and reachable at LOCKSIDECAR_ETCD_ADDRS",
		credentials: "LOCKSIDECAR_ETCD_USERNAME, LOCKSIDECAR_ETCD_PASSWORD and the user's role",
	}
}

func (etcdStore) parse(l *loader) {
	env := l.env
	l.EtcdAddrs = sortedSet(parseList(l, &env.EtcdAddrs, parseEtcdAddr))
	l.EtcdUsername = l.credential(&env.EtcdUsername, &env.EtcdUsernameFile, Path.readUnquoted)
	l.EtcdPassword = l.credential(&env.EtcdPassword, &env.EtcdPasswordFile, Path.readSecret)

	l.EtcdTLS = parse(l, &env.EtcdTLS, usertext.ParseBool)
	l.EtcdTLSCAFile = Path(env.EtcdTLSCAFile.text)
	l.EtcdTLSCertFile = Path(env.EtcdTLSCertFile.text)
	l.EtcdTLSKeyFile = Path(env.EtcdTLSKeyFile.text)
}

func (etcdStore) checkFiles(l *loader) {
	l.checkCAFile(&l.env.EtcdTLSCAFile)
	l.checkKeyPair(&l.env.EtcdTLSCertFile, &l.env.EtcdTLSKeyFile)
}

func (etcdStore) rules(l *loader) []rule {
	env := l.env
	etcdTLSOptions := env.EtcdTLSCAFile.set || env.EtcdTLSCertFile.set || env.EtcdTLSKeyFile.set

	return []rule{{
		variables: []*variable{&env.EtcdAddrs},
		violated:  l.StoreKind == KindEtcd && len(l.EtcdAddrs) == 0,
		message:   "is required with LOCKSIDECAR_STORE=etcd, for example etcd:2379",
	}, {
		variables: []*variable{&env.EtcdTLS},
		violated:  !l.EtcdTLS && etcdTLSOptions,
		message:   "must be true if any other etcd TLS setting is used",
	}, {
		variables: []*variable{&env.EtcdTLSCertFile, &env.EtcdTLSKeyFile},
		violated:  env.EtcdTLSCertFile.set != env.EtcdTLSKeyFile.set,
		message:   "and LOCKSIDECAR_ETCD_TLS_KEY_FILE must be set together",
	}, {
		variables: []*variable{&env.EtcdUsername, &env.EtcdUsernameFile, &env.EtcdPassword, &env.EtcdPasswordFile},
		violated:  (l.EtcdUsername == nil) != (l.EtcdPassword == nil),
		message:   "and LOCKSIDECAR_ETCD_PASSWORD, or their _FILE variants, must be set together",
	}}
}

package config

import (
	"fmt"
	"slices"
	"time"
)

func (redisStore) rules(l *loader) []rule {
	return slices.Concat(l.redisAddressRules(), l.redisSecurityRules(), l.redisModeRules(), l.redisTimingRules())
}

func (l *loader) redisAddressRules() []rule {
	env := l.env
	servers := len(l.RedisAddrs)
	addrs := []*variable{&env.RedisAddrs, &env.RedisMode, &env.Store}

	return []rule{{
		variables: addrs,
		violated:  servers == 0 && l.usesRedis(),
		message: "is required, for example redis:6379. To use another store, set " + selectionChoices(redisStore{}) +
			" instead. To run without a store, use `locksidecar dev`",
	}, {
		variables: addrs,
		violated:  l.StoreKind == KindSingle && servers > 1,
		message:   "must have one address unless LOCKSIDECAR_REDIS_MODE is sentinel, cluster or redlock",
		got:       fmt.Sprint(l.RedisAddrs),
	}, {
		variables: addrs,
		violated:  l.StoreKind == KindRedlock && (servers < 3 || servers > 15 || servers%2 == 0),
		message:   "must list an odd number of servers, from 3 to 15, in redlock mode",
		got:       fmt.Sprint(l.RedisAddrs),
	}, {
		variables: addrs,
		violated:  l.StoreKind != KindSingle && slices.ContainsFunc(l.redisEndpoints, redisEndpoint.singleModeOnly),
		message: "may include a Unix socket, credentials or a database only in single mode; " +
			"otherwise use host:port and separate settings such as LOCKSIDECAR_REDIS_PASSWORD",
	}}
}

func (l *loader) redisSecurityRules() []rule {
	env := l.env
	plaintextURL := l.usesScheme("redis") || l.usesScheme("unix")
	redisTLSOptions := env.RedisTLSCAFile.set || env.RedisTLSCertFile.set || env.RedisTLSKeyFile.set || env.RedisTLSServerName.set

	return []rule{{
		variables: []*variable{&env.RedisTLS, &env.RedisAddrs},
		violated:  (l.RedisTLS && plaintextURL) || (!l.RedisTLS && l.usesScheme("rediss")),
		message:   "and all URLs in LOCKSIDECAR_REDIS_ADDRS must agree: rediss:// uses TLS, redis:// and unix:// do not. The same goes for valkeys:// and valkey://",
	}, {
		variables: []*variable{&env.RedisTLS, &env.RedisAddrs},
		violated:  !l.RedisTLS && redisTLSOptions,
		message:   "must be true if any other Redis TLS setting is used, unless the address starts with rediss:// or valkeys://",
	}, {
		variables: []*variable{&env.RedisTLSVerifyCAOnly, &env.RedisTLSCAFile},
		violated:  l.RedisTLSVerifyCAOnly && l.RedisTLSCAFile == "",
		message:   "requires LOCKSIDECAR_REDIS_TLS_CA_FILE, because anyone can obtain a certificate from a public CA",
	}, {
		variables: []*variable{&env.RedisTLSVerifyCAOnly},
		violated:  l.RedisTLSVerifyCAOnly && l.RedisTLSServerName != "",
		message:   "cannot be combined with LOCKSIDECAR_REDIS_TLS_SERVER_NAME, which it would not verify",
	}, {
		variables: []*variable{&env.RedisTLSCertFile, &env.RedisTLSKeyFile},
		violated:  env.RedisTLSCertFile.set != env.RedisTLSKeyFile.set,
		message:   "and LOCKSIDECAR_REDIS_TLS_KEY_FILE must be set together",
	}, {
		variables: []*variable{&env.RedisPassword, &env.RedisPasswordFile},
		violated:  l.RedisUsername != nil && l.RedisPassword == nil,
		message:   "or LOCKSIDECAR_REDIS_PASSWORD_FILE is required with a Redis username",
	}, {
		variables: []*variable{&env.SentinelPassword, &env.SentinelPasswordFile},
		violated:  l.SentinelUsername != nil && l.SentinelPassword == nil,
		message:   "or LOCKSIDECAR_SENTINEL_PASSWORD_FILE is required with a Sentinel username",
	}}
}

func (l *loader) redisModeRules() []rule {
	env := l.env
	return []rule{{
		variables: []*variable{&env.SentinelMaster},
		violated:  l.StoreKind == KindSentinel && l.SentinelMaster == "",
		message:   "is required in sentinel mode, for example mymaster",
	}, {
		variables: []*variable{&env.RedisDB},
		violated:  l.StoreKind == KindCluster && l.RedisDB != 0,
		message:   "must be 0 in cluster mode, because Redis Cluster has only one database",
	}, {
		variables: []*variable{&env.RedisMinReplicas},
		violated:  l.StoreKind == KindRedlock && l.RedisMinReplicas != 0,
		message:   "must be 0 in redlock mode, which relies on a majority instead of replication",
	}}
}

func (l *loader) redisTimingRules() []rule {
	env := l.env
	return []rule{{
		variables: []*variable{&env.RedisRestartGuard},
		violated:  l.RedisRestartGuard > 0 && l.RedisRestartGuard < time.Second,
		message:   "must be 0s or at least 1s, because no validity exceeds it",
		got:       l.RedisRestartGuard.String(),
	}, {
		variables: []*variable{&env.RedisNodeTimeout, &env.StoreTimeout},
		violated:  2*l.RedisNodeTimeout > l.StoreTimeout,
		message:   "must be at most half of LOCKSIDECAR_STORE_TIMEOUT, to leave time for a retry",
		got:       both(l.RedisNodeTimeout, l.StoreTimeout),
	}}
}

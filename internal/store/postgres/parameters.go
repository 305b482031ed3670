package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// ignoredParameters are those of libpq and Prisma that change neither where the sidecar
// connects nor how it protects the connection.
var ignoredParameters = []string{
	"authtype", "fallback_application_name", "gssdelegation", "gsslib", "load_balance_hosts", "sslcompression", "sslkeylogfile", "tty",

	"connection_limit", "max_connection_lifetime", "max_idle_connection_lifetime", "pgbouncer", "pool_timeout", "schema",
	"socket_timeout", "statement_cache_size",
}

// unsupportedParameters are refused, except with the values that ask for nothing.
var unsupportedParameters = map[string]struct {
	allowed []string
	remedy  string
}{
	"gssencmode":  {[]string{"disable", "prefer"}, "use TLS, with sslmode=verify-full"},
	"replication": {[]string{"0", "false", "no", "off"}, "remove it"},
	"requiressl":  {[]string{"0"}, "use sslmode"},
	"sslaccept":   {[]string{"accept_invalid_certs"}, "use sslmode=verify-full and sslrootcert"},
	"sslidentity": {nil, "use sslcert and sslkey"},
	"sslcrl":      {nil, "the sidecar cannot check revocation lists"},
	"sslcrldir":   {nil, "the sidecar cannot check revocation lists"},
	"requirepeer": {nil, "the sidecar cannot check the server's user"},

	"oauth_client_id":     {nil, usePassword},
	"oauth_client_secret": {nil, usePassword},
	"oauth_issuer":        {nil, usePassword},
	"oauth_scope":         {nil, usePassword},
	"scram_client_key":    {nil, usePassword},
	"scram_server_key":    {nil, usePassword},
}

const usePassword = "use a password or a client certificate"

var tlsVersions = map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

// parameters are those that pgx does not know, and sends to the server as settings.
type parameters map[string]string

// take removes a parameter, and returns its value or "".
func (p parameters) take(name string) string {
	value := p[name]
	delete(p, name)
	return value
}

// applyClientParameters handles the parameters that are meant for the client, and returns the
// names of those that it ignores. Errors quote no value.
func applyClientParameters(config *pgconn.Config) (ignored []string, err error) {
	given := parameters(config.RuntimeParams)
	if given["gssencmode"] == "prefer" {
		ignored = append(ignored, "gssencmode")
	}
	for _, name := range ignoredParameters {
		if given.take(name) != "" {
			ignored = append(ignored, name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(unsupportedParameters)) {
		rule := unsupportedParameters[name]
		if value := given.take(name); value != "" && !slices.Contains(rule.allowed, strings.ToLower(value)) {
			return nil, fmt.Errorf("the parameter %s is not supported; %s", name, rule.remedy)
		}
	}
	return ignored, cmp.Or(applyHostAddresses(config, given), applyKeepAlives(config, given), applyTLSVersions(config, given))
}

// applyHostAddresses replaces the lookup of each host. TLS still verifies the host's name.
func applyHostAddresses(config *pgconn.Config, given parameters) error {
	list := given.take("hostaddr")
	if list == "" {
		return nil
	}

	var hosts []string
	for _, h := range hostsOf(config) {
		hosts = append(hosts, h.Host)
	}
	hosts = slices.Compact(hosts) // sslmode=prefer lists each twice
	addresses := strings.Split(list, ",")
	errMismatch := errors.New("the parameter hostaddr must have one IP address for each host name, and the names must differ")
	if len(addresses) != len(hosts) {
		return errMismatch
	}

	byHost := make(map[string]string)
	for i, host := range hosts {
		_, repeated := byHost[host]
		_, err := netip.ParseAddr(addresses[i])
		if repeated || addresses[i] != "" && (err != nil || strings.HasPrefix(host, "/")) {
			return errMismatch
		}
		byHost[host] = addresses[i]
	}

	lookup := config.LookupFunc
	config.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		return lookup(ctx, cmp.Or(byHost[host], host))
	}
	return nil
}

func applyKeepAlives(config *pgconn.Config, given parameters) error {
	numbers := map[string]int{"keepalives": 1}
	for _, name := range []string{"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count"} {
		if text := given.take(name); text != "" {
			number, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				return fmt.Errorf("the parameter %s must be a whole number that is not negative", name)
			}
			numbers[name] = int(number)
		}
	}

	dialer := net.Dialer{Timeout: config.ConnectTimeout, KeepAlive: -1, KeepAliveConfig: net.KeepAliveConfig{
		Enable:   numbers["keepalives"] != 0, // this overrides KeepAlive
		Idle:     time.Duration(numbers["keepalives_idle"]) * time.Second,
		Interval: time.Duration(numbers["keepalives_interval"]) * time.Second,
		Count:    numbers["keepalives_count"],
	}}
	config.DialFunc = dialer.DialContext
	return nil
}

func applyTLSVersions(config *pgconn.Config, given parameters) error {
	var versions [2]uint16 // 0 is Go's default
	for i, name := range []string{"ssl_min_protocol_version", "ssl_max_protocol_version"} {
		text := given.take(name)
		versions[i] = tlsVersions[strings.ToLower(text)]
		if text != "" && versions[i] == 0 {
			return fmt.Errorf("the parameter %s must be TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3", name)
		}
	}

	lowest, highest := versions[0], versions[1]
	if highest != 0 && highest < cmp.Or(lowest, tls.VersionTLS12) {
		return errors.New("the parameter ssl_max_protocol_version is below ssl_min_protocol_version, whose default is TLSv1.2")
	}
	for _, host := range hostsOf(config) {
		if host.TLSConfig != nil {
			host.TLSConfig.MinVersion = lowest
			host.TLSConfig.MaxVersion = highest
		}
	}
	return nil
}

// hostsOf returns the hosts in the order in which a connection tries them.
func hostsOf(config *pgconn.Config) []*pgconn.FallbackConfig {
	first := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	return append([]*pgconn.FallbackConfig{first}, config.Fallbacks...)
}

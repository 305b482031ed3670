package redis

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/locksidecar/locksidecar/internal/store"
	"github.com/locksidecar/locksidecar/internal/store/diagnosis"
	"github.com/locksidecar/locksidecar/internal/store/voting"
	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// These tests imitate managed services, with a proxy or a Lua shim in front of a real server.

const (
	guardSetting    = "LOCKSIDECAR_REDIS_RESTART_GUARD"
	replicasSetting = "LOCKSIDECAR_REDIS_MIN_REPLICAS"
)

func openBehind(t *testing.T, config Config, proxy *faultproxy.Proxy) *Store {
	config.Addrs = []string{proxy.Addr()}
	return open(t, config)
}

var settingName = regexp.MustCompile(`LOCKSIDECAR_\w+`)

// wantAdvice checks which settings the warning of a check names.
func wantAdvice(t *testing.T, s *Store, check string, want ...string) {
	t.Helper()
	warning, ok := warningsByCheck(t, s)[check]
	if got := settingName.FindAllString(warning.Message, -1); !ok || !slices.Equal(got, want) {
		t.Errorf("%s warning = %+v, want one that names the settings %q", check, warning, want)
	}
}

// Azure Cache for Redis and Upstash omit these fields.
func TestHiddenInfoFieldIsNeverSafe(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, "appendonly yes")

	for name, tc := range map[string]struct {
		hidden string
		config Config
		want   []diagnosis.Warning
	}{
		"nothing":     {hidden: "no_such_field"},
		"eviction":    {hidden: "maxmemory_policy", want: []diagnosis.Warning{{Check: diagnosis.CheckEviction, Unverified: true}}},
		"persistence": {hidden: "aof_enabled", want: []diagnosis.Warning{{Check: diagnosis.CheckPersistence, Unverified: true}}},
		"replicas":    {hidden: "connected_slaves", want: []diagnosis.Warning{{Check: diagnosis.CheckReplicas, Unverified: true}}},
		"persistence, with a guard": {
			hidden: "aof_enabled",
			config: Config{RestartGuard: time.Minute},
			want:   []diagnosis.Warning{{Check: diagnosis.CheckPersistence, Unverified: true, RecordsOnly: true}},
		},
		"replicas, with acknowledgement": {hidden: "connected_slaves", config: Config{MinReplicas: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			proxy := faultproxy.Start(t, server.Addr())
			onCommand(proxy, "INFO", faultproxy.Action{Replace: faultproxy.WithoutInfoFields(tc.hidden)})

			var got []diagnosis.Warning
			for _, warning := range warningsByCheck(t, openBehind(t, tc.config, proxy)) {
				verify.Contains(t, "message", warning.Message, tc.hidden)
				warning.Message = ""
				got = append(got, warning)
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("warnings = %+v, want %+v", got, tc.want)
			}
		})
	}
}

// shardingProxy imitates Redis Enterprise, which rejects a script whose keys are in several slots.
func shardingProxy(t *testing.T, server *redistest.Server, code string) *faultproxy.Proxy {
	proxy := faultproxy.Start(t, server.Addr())
	proxy.SetRule(func(command faultproxy.Command) faultproxy.Action {
		if !strings.HasPrefix(command.Name, "EVAL") {
			return faultproxy.Action{}
		}

		count, _ := strconv.Atoi(command.Args[1])
		keys := command.Args[2 : 2+count]
		if slices.ContainsFunc(keys, func(key string) bool { return keySlot(key) != keySlot(keys[0]) }) {
			return replyWith("-" + code + " Keys in request don't hash to the same slot\r\n")
		}
		return faultproxy.Action{}
	})
	return proxy
}

func TestServerThatCannotSupportTheGuardWorksOnlyWithoutIt(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for i, shim := range []luaShim{forbidInScripts("INFO"), withoutReplicationID} {
		guarded := open(t, defaultGuard(time.Second), server)
		onlyServer(guarded).client.AddHook(shim)
		wantPublicMessage(t, errorOf(newClaim(guarded, "k").Acquire(t.Context(), 0)), "INFO", guardSetting+"=0s")

		unguarded := open(t, Config{}, server)
		onlyServer(unguarded).client.AddHook(shim)
		mustAcquire(t, newClaim(unguarded, store.Key(strconv.Itoa(i))))
	}
	hold(t, openBehind(t, Config{}, shardingProxy(t, server, "CROSSSLOT")))
}

// withoutReplicationID imitates Azure Cache for Redis.
const withoutReplicationID = luaShim(`
	local function hide(call)
	  return function(name, ...)
	    local result = call(name, ...)
	    if name == 'INFO' then return (string.gsub(result, 'master_replid2', 'hidden')) end
	    return result
	  end
	end
	local redis = {call = hide(redis.call), pcall = hide(redis.pcall)}`)

// Redis Cloud offers WAIT only in some plans.
func TestAcknowledgementIsAdvisedOnlyWhereItWorks(t *testing.T) {
	t.Parallel()
	master := redistest.Config{}.StartReplicated(t, 1).Servers[0]
	wantAdvice(t, open(t, Config{}, master), diagnosis.CheckReplicas, replicasSetting)

	proxy := faultproxy.Start(t, master.Addr())
	onCommand(proxy, "WAIT", replyWith("-ERR command is not allowed\r\n"))
	s := openBehind(t, Config{}, proxy)
	for range 2 {
		wantAdvice(t, s, diagnosis.CheckReplicas)
	}
	verify.Equal(t, "WAIT commands", proxy.Counts()["WAIT"], 1)
}

func TestGuardOnShardedServerNamesTheSetting(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	for _, code := range []string{"CROSSSLOT", "ERR CROSSSLOT"} {
		s := openBehind(t, Config{RestartGuard: time.Second}, shardingProxy(t, server, code))
		for _, err := range []error{s.Ping(t.Context()), errorOf(newClaim(s, "k").Acquire(t.Context(), 0))} {
			wantFailure(t, err, store.ReasonUnavailable, certain)
			wantPublicMessage(t, err, "CROSSSLOT", guardSetting)
		}
	}
}

func TestClusterWithoutHelloNamesTheMode(t *testing.T) {
	t.Parallel()
	proxy := faultproxy.Start(t, redistest.StartSingleNodeCluster(t).Addr())
	onCommand(proxy, "HELLO", replyWith("-ERR unknown command 'hello'\r\n"))
	s := openBehind(t, defaultGuard(time.Hour), proxy)
	wantPublicMessage(t, s.Ping(t.Context()), "LOCKSIDECAR_REDIS_MODE=cluster")
}

// Azure Managed Redis redirects by default, although HELLO need not say "cluster".
func TestRedirectWithoutClusterModeNamesTheSetting(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	proxy := faultproxy.Start(t, server.Addr())
	onCommand(proxy, "EVAL", replyWith(fmt.Sprintf("-MOVED 1 %s\r\n", server.Addr())))
	s := openBehind(t, Config{}, proxy)

	for _, err := range []error{s.Ping(t.Context()), errorOf(newClaim(s, "k").Acquire(t.Context(), 0))} {
		wantFailure(t, err, store.ReasonUnavailable, certain)
		wantPublicMessage(t, err, "MOVED", "LOCKSIDECAR_REDIS_MODE=cluster")
	}
}

// Azure Cache for Redis puts ERR before the code.
func TestPrefixedWrongPassIsAnAuthenticationFailure(t *testing.T) {
	t.Parallel()
	server := redistest.Config{Password: testPassword}.Start(t)
	rejection := replyWith("-ERR WRONGPASS invalid username-password pair\r\n")
	config := Config{Password: constant(testPassword)}

	proxy := faultproxy.Start(t, server.Addr())
	onCommand(proxy, "", rejection)
	err := openBehind(t, config, proxy).Ping(t.Context())
	wantFailure(t, err, store.ReasonAuthFailed, certain)
	wantPublicMessage(t, err, "WRONGPASS")

	onCommand(proxy, "HELLO", rejection) // AUTH without a user name succeeds
	mustPing(t, openBehind(t, config, proxy))
}

// redis60 rejects the options of ZADD and ZRANGE that Redis 6.2 added.
const redis60 = luaShim(`
	local function restrict(call)
	  return function(...)
	    local words = {...}
	    for i, word in ipairs(words) do
	      if word == 'BYSCORE' or word == 'GT' then words[i] = 'UNKNOWN' end
	    end
	    return call(unpack(words))
	  end
	end
	local redis = {call = restrict(redis.call), pcall = restrict(redis.pcall), acl_check_cmd = redis.acl_check_cmd}`)

func TestRedis60RefusesGroupsWithoutWriting(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	onlyServer(s).client.AddHook(redis60)

	for _, limit := range []store.Limit{2, store.Shared} {
		c := s.Claim(store.ClaimSpec{Key: "k", TTL: time.Minute, Limit: limit, Waits: true})
		err := errorOf(c.Acquire(t.Context(), 0))
		verify.Error(t, err, store.ErrLimitUnsupported)
		wantFailure(t, err, store.ReasonFailed, certain)
		wantPublicMessage(t, err, "6.2")
	}

	reader := s.Claim(store.ClaimSpec{Key: "k", TTL: time.Minute, Limit: store.Shared}).(voting.Voter)
	verify.Error(t, errorOf(reader.Vote(t.Context(), voting.Ballot{Fence: 1})), store.ErrLimitUnsupported)

	if keys := server.Keys("*"); len(keys) != 0 {
		t.Errorf("keys = %q, want none", keys)
	}
}

func TestRedis60PassesAnExpiredLockToItsWaiter(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	s := open(t, Config{}, server)
	onlyServer(s).client.AddHook(redis60)

	hold(t, s)
	waiter := enqueue(t, s)
	server.Do("DEL", "lock:k")
	mustAcquire(t, waiter)
}

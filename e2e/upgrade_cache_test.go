package e2e

import (
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	changelog     = "../CHANGELOG.md"
	checksSetting = "LOCKSIDECAR_ACCEPTED_CHECKS"

	writeCacheEntry = `return redis.call('SET', 'cache:' .. redis.call('INCR', 'entries'), string.rep('x', 10000), 'EX', 3600)`
)

// fillCache makes Redis a full cache, whose client replaces every entry within about two minutes.
func (u upgrader) fillCache() {
	u.run(u.cli("CONFIG SET maxmemory 20mb maxmemory-policy allkeys-lru"))
	u.run(u.cli(`-r 2500 EVAL "` + writeCacheEntry + `" 0 >/dev/null`))

	spec := u.redisPod("cache-client").Spec
	spec.Containers = []corev1.Container{{
		Name: "client", Image: u.images.redis, ImagePullPolicy: corev1.PullNever,
		Command: []string{"redis-cli", "-h", "redis", "-a", redisPassword, "-r", "-1", "-i", "0.05", "EVAL", writeCacheEntry, "0"},
	}}
	u.inNamespace(u.home).startPod("cache-client", spec)
}

// evictingPhase is a phase during which Redis must evict keys.
func (u upgrader) evictingPhase(name string, step func(), versions ...string) {
	u.Helper()
	before := u.evictedKeys()
	u.phase(name, step, versions...)

	evicted := u.evictedKeys() - before
	verify.AtLeast(u.T, "the evictions during "+name, evicted, 10)
	u.Logf("Redis evicted %d keys", evicted)
}

func (u upgrader) evictedKeys() int {
	count, err := strconv.Atoi(u.submatch(u.run(u.cli("INFO stats")), `evicted_keys:(\d+)`))
	verify.NoError(u.T, err)
	return count
}

func (u upgrader) stopAcceptingEviction() {
	u.run(u.blocks(changelog, "#### After the upgrade of a cache")[0])
	u.awaitVersion(u.newVersion, u.all()...)
	u.restart(u.others, u.newVersion)
	u.awaitSidecarLog(u.podsOf("worker")[0].Name, `"check":"eviction"`)
}

func (u upgrader) acceptEviction() {
	u.run(u.blocks(changelog, "### Rollback to 0.10.0")[0])
	u.awaitVersion(u.newVersion, u.all()...)
	u.restart(u.others, u.newVersion)
	u.wantSetting(u.podsOf("worker"), checksSetting, "eviction")
}

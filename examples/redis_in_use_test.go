package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/locksidecar/locksidecar/internal/testutil/faultproxy"
	"github.com/locksidecar/locksidecar/internal/testutil/redistest"
	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// application is another client of the locks' Redis, with its own data.
type application struct {
	t      *testing.T
	client *goredis.Client
	orders int64
}

func startApplication(t *testing.T, addr, user string) *application {
	a := &application{t: t, client: goredis.NewClient(&goredis.Options{Addr: addr, Username: user, Password: adminPassword})}
	t.Cleanup(func() { _ = a.client.Close() })
	for range 1000 {
		a.order()
	}
	return a
}

// order writes twice in one script, which the append-only file stores as a transaction.
func (a *application) order() {
	a.t.Helper()
	const script = `return redis.call("RPUSH", KEYS[1], redis.call("INCR", KEYS[2]))`
	stored, err := a.client.Eval(a.t.Context(), script, []string{"orders", "last-order"}).Int64()
	verify.NoError(a.t, err)
	if stored != a.orders+1 {
		a.t.Fatalf("%d of the other client's %d orders are left", stored-1, a.orders)
	}
	a.orders = stored
}

func shutDown(server *redistest.Server) {
	server.Signal(syscall.SIGTERM)
	server.Wait()
}

func lockAndFinishRun(sidecar *sidecartest.Process) {
	sidecar.Must(201, "POST", "/locks/report", "wait=30s")
	sidecar.Must(201, "POST", "/locks/invoice", "id=1")
	sidecar.Must(204, "DELETE", "/locks/invoice?id=1&done=true", "")
}

func wantLockAndDoneRecord(t *testing.T, other *sidecartest.Process) {
	t.Helper()
	verify.Contains(t, "the held lock", other.Must(409, "POST", "/locks/report", ""), `"code":"held"`)
	verify.Contains(t, "the finished run", other.Must(409, "POST", "/locks/invoice", "id=1"), `"code":"done"`)
}

// adviceForServerInUse returns what the owner of such a server reads before the first settings.
func adviceForServerInUse(t *testing.T) string {
	introduction := findAll(t, redisPage, "(?s)## Set-up\n(.*?)```")[0][1]
	if !strings.Contains(introduction, "(#a-server-that-is-already-in-use)") {
		return introduction
	}
	return findAll(t, redisPage, "(?s)### A server that is already in use\n(.*?)\n#")[0][1]
}

// quoted returns the inline code in a text that matches a pattern.
func quoted(text, pattern string) (all []string) {
	for _, match := range regexp.MustCompile("`("+pattern+")`").FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

func TestSetUpKeepsAServerThatIsInUse(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ user, defaultUser string }{
		"requirepass":             {"default", "requirepass " + adminPassword},
		"default user off":        {"shop", "user default off"},
		"default user restricted": {"shop", "user default on >" + adminPassword + " ~sessions:* +@all"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "edited.conf")
			config := test.defaultUser
			verify.NoError(t, os.WriteFile(file, []byte(config), 0o600))
			server := redistest.Start(t, "save 3600 1", "maxmemory-policy volatile-lru", "user shop on >"+adminPassword+" ~* &* +@all", "include "+file)
			shop := startApplication(t, server.Addr(), test.user)

			advice := adviceForServerInUse(t)
			replies := shop.followAdvice(advice)
			if slices.ContainsFunc(quoted(advice, `\+@all|~\*`), missingFrom(replies)) {
				config = shop.correctDefaultUser()
			}
			verify.NoError(t, os.WriteFile(file, []byte(config+"\n"+findBlock(t, redisPage, "appendonly")), 0o600))

			settings := []string{"REDIS_USERNAME=" + test.user, "DEFAULT_TTL=1h"}
			lockAndFinishRun(startWithGuard(t, server.Addr(), "0s", settings...))
			shop.order()

			shutDown(server)
			server.Restart()

			shop.order()
			wantLockAndDoneRecord(t, startWithGuard(t, server.Addr(), "0s", append(settings, "STRICT=true")...))
			_, err := server.Try("SET", "anonymous", "write")
			verify.Contains(t, "the reply without a password", fmt.Sprint(err), "NOAUTH")
		})
	}
}

// followAdvice sends the commands in a text, waits for its fields of INFO, and returns the
// replies. The application keeps writing.
func (a *application) followAdvice(advice string) (replies string) {
	for _, command := range quoted(advice, "(?:ACL|CLIENT|CONFIG) [^`]+") {
		var args []any
		for word := range strings.FieldsSeq(command) {
			args = append(args, word)
		}
		reply, err := a.client.Do(a.t.Context(), args...).Result()
		verify.NoError(a.t, err)
		replies += fmt.Sprintln(reply)
		a.order()
	}

	verify.Eventually(a.t, "INFO has the documented values", func() bool {
		a.order()
		info := a.client.Info(a.t.Context(), "persistence").Val()
		return !slices.ContainsFunc(quoted(advice, `aof_\w+:\w+`), missingFrom(info))
	})
	return replies
}

// correctDefaultUser follows the steps under "Permissions", and returns the line for the configuration.
func (a *application) correctDefaultUser() string {
	steps := findAll(a.t, redisPage, `(?s)### Permissions\n.*?\n(1\. .*?)\n\n`)[0][1]
	a.followAdvice(steps)
	return quoted(steps, "user default [^`]*")[0]
}

// Turning a user off leaves its connections open, and they get the user's later permissions.
func TestCorrectingTheDefaultUserGivesItsClientsNoAccess(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, "user default on nopass ~sessions:* +@all", "user shop on >"+adminPassword+" ~* &* +@all")
	shop := startApplication(t, server.Addr(), "shop")
	forgotten := server.Dial()
	_, err := forgotten.Do("DEL", "orders")
	verify.Contains(t, "the reply before the steps", fmt.Sprint(err), "NOPERM")

	shop.correctDefaultUser()
	if _, err := forgotten.Do("DEL", "orders"); err == nil {
		t.Error("a client of the default user deleted the orders, want a refusal")
	}
}

func missingFrom(text string) func(string) bool {
	return func(part string) bool { return !strings.Contains(text, part) }
}

// The subtests are the rows of the table under "Replace a server".
func TestReplacingARedisServer(t *testing.T) {
	t.Parallel()

	t.Run("with the data", func(t *testing.T) {
		t.Parallel()
		r := stopServerInUse(t)
		r.startServer("dir " + r.data)

		// This waits for the restart guard, so the held lock needs a renewal on the new server.
		r.awaitNewLock("new")
		r.holder.Must(200, "GET", "/locks/report", "")
		wantLockAndDoneRecord(t, r.other)
		r.shop.order()
	})

	t.Run("with the data, but later", func(t *testing.T) {
		t.Parallel()
		r := stopServerInUse(t)
		awaitFree(t, r.holder, "report")
		r.startServer("dir " + r.data)

		r.awaitNewLock("report")
		wantLockAndDoneRecord(t, r.holder)
		r.shop.order()
	})

	t.Run("empty", func(t *testing.T) {
		t.Parallel()
		r := stopServerInUse(t)
		r.startServer()

		r.awaitNewLock("report")
		r.holder.Must(410, "GET", "/locks/report", "")
		r.other.Must(201, "POST", "/locks/invoice", "id=1")
	})
}

// replacement is a Redis behind a fixed address, with a held lock, a done record and another client.
type replacement struct {
	t             *testing.T
	config        redistest.Config
	data          string // the old server's directory
	service       *faultproxy.Link
	holder, other *sidecartest.Process
	shop          *application
}

func stopServerInUse(t *testing.T) replacement {
	user := "user locksidecar"
	for _, rules := range findAll(t, redisPage, "<!-- acl: (?:single|checks) -->\n```\nACL SETUSER locksidecar( .*)") {
		user += strings.Replace(rules[1], "PASSWORD", "own-password", 1)
	}
	login := []string{"REDIS_USERNAME=locksidecar", "REDIS_PASSWORD=own-password"}

	r := replacement{t: t, config: redistest.Config{Password: adminPassword, Directives: []string{findBlock(t, redisPage, "appendonly"), user}}}
	old := r.config.Start(t)
	r.data = filepath.Dir(old.Socket())
	r.service = faultproxy.StartLink(t, faultproxy.LinkConfig{Listen: "127.0.0.1:0", Upstreams: []string{old.Addr()}, Protocol: faultproxy.EachWrite})
	r.shop = startApplication(t, r.service.Addr(), "default")
	r.holder = startWithGuard(t, r.service.Addr(), "10s", login...)
	r.other = startWithGuard(t, r.service.Addr(), "10s", login...)
	lockAndFinishRun(r.holder)

	shutDown(old)
	return r
}

func (r replacement) startServer(directives ...string) {
	r.config.Directives = slices.Concat(r.config.Directives, directives)
	r.service.SetUpstream(r.config.Start(r.t).Addr())
}

func (r replacement) awaitNewLock(key string) {
	r.t.Helper()
	verify.Eventually(r.t, "the restart guard pauses new locks", func() bool {
		return strings.Contains(r.other.Call("POST", "/locks/"+key).Body, "store_recovering")
	})
	r.other.Must(201, "POST", "/locks/"+key, "wait=30s")
}

package redistest

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Special results of [Server.PTTL].
const (
	NoTTL = -1 * time.Millisecond // the key never expires
	NoKey = -2 * time.Millisecond // there is no such key
)

// Conn is a connection over the server's socket, as the default user.
type Conn struct{ client *goredis.Client }

func (s *Server) dial() Conn {
	logging.Disable() // failures are returned as errors
	return Conn{goredis.NewClient(&goredis.Options{
		Network: "unix", Addr: s.Socket(), Password: s.cfg.Password, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, ReadTimeout: 10 * time.Second,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})}
}

// Dial opens a connection, which is closed when the test ends.
func (s *Server) Dial() Conn {
	c := s.dial()
	s.t.Cleanup(func() { _ = c.client.Close() })
	return c
}

// Do sends one command and returns its reply: a string, an int64, nil, or a []any
// of these.
func (c Conn) Do(args ...any) (any, error) {
	reply, err := c.client.Do(context.Background(), args...).Result()
	if errors.Is(err, goredis.Nil) {
		err = nil
	}
	return reply, err
}

// Try sends one command on a new connection; see [Conn.Do]. It is safe for concurrent
// use.
func (s *Server) Try(args ...any) (any, error) {
	c := s.dial()
	defer c.client.Close()
	return c.Do(args...)
}

// Do is like Try, but fails the test on an error.
func (s *Server) Do(args ...any) any {
	s.t.Helper()
	reply, err := s.Try(args...)
	if err != nil {
		s.t.Fatalf("%v: %v", args[0], err)
	}
	return reply
}

// Get returns the string at key, and whether there is one.
func (s *Server) Get(key string) (value string, ok bool) {
	s.t.Helper()
	value, ok = s.Do("GET", key).(string)
	return value, ok
}

// PTTL returns the remaining TTL of a key, or [NoTTL] or [NoKey].
func (s *Server) PTTL(key string) time.Duration {
	s.t.Helper()
	return time.Duration(s.Do("PTTL", key).(int64)) * time.Millisecond
}

// Keys returns the keys that match the glob pattern, in no order.
func (s *Server) Keys(pattern string) (keys []string) {
	s.t.Helper()
	for _, key := range s.Do("KEYS", pattern).([]any) {
		keys = append(keys, key.(string))
	}
	return keys
}

// Hash returns the fields of the hash at key. A missing key has none.
func (s *Server) Hash(key string) map[string]string {
	s.t.Helper()
	return pairs(s.Do("HGETALL", key))
}

// pairs converts an array of alternating names and values to a map.
func pairs(reply any) map[string]string {
	flat, _ := reply.([]any)
	fields := make(map[string]string)
	for pair := range slices.Chunk(flat, 2) {
		fields[pair[0].(string)], _ = pair[1].(string)
	}
	return fields
}

// info returns a section of INFO, or "" if the server does not respond.
func (s *Server) info(section string) string {
	if !s.running() {
		return ""
	}
	reply, _ := s.Try("INFO", section)
	text, _ := reply.(string)
	return text
}

// SetUser creates or changes a user with ACL rules.
func (s *Server) SetUser(name string, rules ...string) {
	s.t.Helper()
	args := []any{"ACL", "SETUSER", name}
	for _, rule := range rules {
		args = append(args, rule)
	}
	s.Do(args...)
}

// Denied returns the commands, keys and channels in the server's ACL LOG.
func (s *Server) Denied() (all []string) {
	s.t.Helper()
	for _, entry := range s.Do("ACL", "LOG").([]any) {
		all = append(all, pairs(entry)["object"])
	}
	return all
}

// goModPath locates the repository. runtime.Caller cannot do that with -trimpath.
var goModPath = sync.OnceValues(func() ([]byte, error) { return exec.Command("go", "env", "GOMOD").Output() })

// DocumentedACL returns the rules, without the password, of the ACL SETUSER command that
// follows "<!-- acl: name -->" in docs/deploy/stores/redis-administration.md.
func DocumentedACL(t testing.TB, name string) []string {
	t.Helper()
	goMod, err := goModPath()
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(filepath.Join(filepath.Dir(string(goMod)), "docs/deploy/stores/redis-administration.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "<!-- acl: "+name+" -->\n```\nACL SETUSER ")
	line, _, found := strings.Cut(rest, "\n```")
	if !found {
		t.Fatalf("docs/deploy/stores/redis-administration.md has no ACL SETUSER command for %q", name)
	}
	return slices.DeleteFunc(strings.Fields(line)[1:], func(rule string) bool { return rule == ">PASSWORD" })
}

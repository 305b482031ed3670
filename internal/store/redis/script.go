package redis

import (
	"crypto/fips140"
	"embed"
	"strings"

	goredis "github.com/redis/go-redis/v9"
)

//go:embed lua
var luaFiles embed.FS

// prelude has the variables and functions that every script can use.
var prelude = readLua("prelude/base", "prelude/index", "prelude/group", "prelude/lock", "prelude/queue")

// guardPrelude follows it in the scripts that call check_guard. Redis evaluates every definition in
// each call, so the helpers are inside that function, after the shortcut that most calls take.
var guardPrelude = "local function check_guard(ttl)\n" +
	readLua("guard/shortcut", "guard/caller", "guard/server", "guard/state", "guard/loss", "guard/marker", "guard/verdict") + "end\n"

var (
	acquireScript   = loadScript("acquire").withDeadline()
	renewScript     = loadScript("renew").withDeadline()
	migratingScript = loadScript("migrating").withDeadline()
	releaseScript   = loadScript("release")
	inspectScript   = loadScript("inspect")
	holdersScript   = loadScript("holders")
	breakScript     = loadScript("break")
	pingScript      = loadScript("ping")
)

// script is one Lua file, preceded by the prelude.
type script struct {
	source      string
	sha         string
	hasDeadline bool // ARGV[5] is the request's deadline
	checksGuard bool
}

func loadScript(name string) *script {
	code := readLua(name)
	checksGuard := strings.Contains(code, "check_guard")
	if checksGuard {
		code = guardPrelude + code
	}

	// The first line identifies the script in SLOWLOG and MONITOR.
	source := "-- " + name + ":\n" + prelude + code
	s := &script{source: source, checksGuard: checksGuard}

	// Redis names a script by its SHA-1, which protects nothing. With GODEBUG=fips140=only, SHA-1
	// would panic here, at the start of every command. The hook and exec inherit that variable
	// from the application.
	fips140.WithoutEnforcement(func() { s.sha = goredis.NewScript(source).Hash() })
	return s
}

func (s *script) withDeadline() *script {
	s.hasDeadline = true
	return s
}

// readLua concatenates files. It omits indentation and comment lines, which are half of the bytes.
func readLua(names ...string) string {
	var code strings.Builder
	for _, name := range names {
		source, err := luaFiles.ReadFile("lua/" + name + ".lua")
		if err != nil {
			panic(err) // the files are embedded
		}

		for line := range strings.Lines(string(source)) {
			if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "--") {
				code.WriteString(line + "\n")
			}
		}
	}
	return code.String()
}

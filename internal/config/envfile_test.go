package config

import (
	"os"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func readEnvFile(t *testing.T, content string) error {
	t.Helper()
	t.Cleanup(func() { fileVariables = nil })
	return ReadEnvFile(writeFile(t, content))
}

func TestEnvFileAsPeopleSaveIt(t *testing.T) {
	const clean = "LOCKSIDECAR_KEY_PREFIX='lock:production:'\nLOCKSIDECAR_REDIS_ADDRS='redis:6379'\n"
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	verify.NoError(t, err)
	want := mustLoad(t, single("KEY_PREFIX=lock:production:")...)

	for name, content := range map[string]string{
		"clean":            clean,
		"export":           strings.ReplaceAll(clean, "LOCKSIDECAR_", "export LOCKSIDECAR_"),
		"comments":         "# Bob's settings\n\n" + strings.ReplaceAll(clean, "\n", " #prod\n"),
		"CR":               "# settings\r" + strings.ReplaceAll(clean, "\n", "\r"),
		"CRLF":             crlf,
		"byte order mark":  byteOrderMark + clean,
		"UTF-16":           utf16,
		"no quotes":        strings.ReplaceAll(clean, "'", ""),
		"double quotes":    strings.ReplaceAll(clean, "'", `"`),
		"spaces":           "  " + strings.ReplaceAll(clean, "=", " = "),
		"space after =":    strings.ReplaceAll(clean, "=", "= "),
		"no final newline": strings.TrimSpace(clean),
		"repeated name":    "LOCKSIDECAR_KEY_PREFIX=first:\n" + clean,
	} {
		t.Run(name, func(t *testing.T) {
			verify.NoError(t, readEnvFile(t, content))
			if got := mustLoad(t, "KEY_PREFIX=environment:"); !reflect.DeepEqual(got, want) {
				t.Errorf("settings = %+v, want %+v", got, want)
			}
			verify.Equal(t, "the environment's prefix", os.Getenv(Prefix+"KEY_PREFIX"), "environment:")
		})
	}
}

func TestEnvFileKeepsPasswords(t *testing.T) {
	for written, want := range map[string]string{
		`"it's"`:         `it's`,
		`'it'"'"'s'`:     `it's`,
		`'a$b&c "d\e #'`: `a$b&c "d\e #`,
		`"$(A) ${B} \\"`: `$(A) ${B} \`,
		`'a BC=d'`:       `a BC=d`,
		` YQ==`:          `YQ==`,
		`'café'`:         `café`,
	} {
		verify.NoError(t, readEnvFile(t, "LOCKSIDECAR_REDIS_PASSWORD="+written))
		got, err := mustLoad(t, single()...).RedisPassword()
		verify.NoError(t, err)
		verify.Equal(t, "the password "+written, got, want)
	}
}

func TestEnvFileKeepsEqualSigns(t *testing.T) {
	for name, value := range map[string]string{
		"LOCKSIDECAR_KEY_PREFIX":   "ENV=production:",
		"LOCKSIDECAR_REDIS_ADDRS":  "redis://user:a;B=c@redis:6379",
		"LOCKSIDECAR_POSTGRES_URL": "postgres://user:a;B=c@db/locks?sslmode=require",
		"OPTIONS":                  "a B=c",
	} {
		verify.NoError(t, readEnvFile(t, name+"= replaced\n"+name+"='"+value+"'\n# "+name+"= a comment"))
		verify.Equal(t, name, Getenv(name), value)

		verify.NoError(t, readEnvFile(t, name+" = '"+value+"'"))
		verify.Equal(t, name+" with spaces", Getenv(name), value)
	}
}

func TestEnvFileErrorsNameTheLineAndNoValue(t *testing.T) {
	const password = "LOCKSIDECAR_REDIS_PASSWORD="
	for line, want := range map[string]string{
		password + `ZZ'ZZ`:                                    "line 2 is invalid: it has an unmatched '",
		password + `'ZZ'\''ZZ'`:                               "double quotes",
		password + `ZZ"ZZ`:                                    `line 2 is invalid: it has an unmatched "`,
		password + `"Z\Z"`:                                    "line 2 is invalid",
		password + "'ZZé' # comment":                          "LOCKSIDECAR_REDIS_PASSWORD is invalid",
		password + strings.Repeat("Z", 100_000):               "line 2 is longer",
		"export LOCKSIDECAR_KEY_PREFIX=a: " + password + "ZZ": "LOCKSIDECAR_KEY_PREFIX has a second setting",
		"LOCKSIDECAR_KEY_PREFIX='a:'" + password + "ZZ":       "LOCKSIDECAR_KEY_PREFIX has a second setting",
		"LOCKSIDECAR_KEY_PREFIX=a: PGPASSWORD=ZZ":             "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX=a:;PGPASSWORD=ZZ":             "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX=a:;PGPASSWORD=Z@Z":            "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX=a:;URL=postgres://u:ZZ@db":    "has a second setting",
		"LOCKSIDECAR_REDIS_ADDRS=redis://u:p@r;SECRET=Z@Z":    "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX = PGPASSWORD=ZZ":              "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX=\tPGPASSWORD=ZZ":              "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX = a: LOCKSIDECAR_HOLDER = ZZ": "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX = a: PGPASSWORD = ZZ":         "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX= PGPASSWORD=ZZ":               "has a second setting",
		"LOCKSIDECAR_KEY_PREFIX='' PGPASSWORD=ZZ":             "has a second setting",
		"export LOCKSIDECAR_HOLDER=  PGPASSWORD='ZZ'":         "has a second setting",
		"LOCKSIDECAR_DEFAULT_TTL=30s db_password=ZZ":          "has a second setting",
		"LOCKSIDECAR_POSTGRES_URL=postgres:///a;PGUSER=ZZ":    "has a second setting",
		"LANG=C LOCKSIDECAR_KEY_PREFIX=a:":                    "has a second setting",
		"export  " + password + "ZZ":                          "one space after",
		"ZZZZ":                                                "line 2 is invalid",
		"postgres://u:ZZ@db/shop?sslmode=verify":              "line 2 is invalid",
	} {
		err := readEnvFile(t, "LOCKSIDECAR_REDIS_ADDRS=redis:6379\n"+line+"\n")
		if err == nil {
			t.Errorf("no error for %.60q", line)
			continue
		}
		path, message, _ := strings.Cut(err.Error(), ": ")
		verify.Contains(t, "the error's path", path, "/file")
		verify.Contains(t, "the error", message, want)
		if strings.Contains(message, "Z") {
			t.Errorf("error = %q, want no part of the value", message)
		}
	}
}

func TestEnvFileHasTheChecksOfTheEnvironment(t *testing.T) {
	verify.NoError(t, readEnvFile(t, "LOCKSIDECAR_REDIS_ADDRS=redis:6379\nLOCKSIDECAR_KEY_PREFX=a:\nKEY_PREFIX=a:\n"))
	_, warnings, err := load(t, Direct)
	if err == nil {
		t.Fatal("no error for a misspelled name")
	}
	verify.Contains(t, "the error", err.Error(), "did you mean LOCKSIDECAR_KEY_PREFIX")
	verify.Contains(t, "the warnings", strings.Join(warnings, "\n"), "KEY_PREFIX is ignored")
	verify.Equal(t, "NamesSharedStore", NamesSharedStore(), true)
}

func TestCommandsIgnoreTheSettingsOfASidecar(t *testing.T) {
	want, _, err := load(t, Direct, single()...)
	verify.NoError(t, err)

	for _, setting := range []string{
		"SHUTDOWN_GRACE=10s", "SHUTDOWN_MODE=release", "STATE_DIR=/missing", "API_TOKEN_FILE=/missing", "RELEASE_ON_EXIT=true",
		"LISTEN=0.0.0.0:5625", "ADMIN_LISTEN=", "ALLOWED_HOSTS=shop", "METRIC_KEYS=leader",
		"MAX_WAIT=0s", "MAX_HELD=1", "MAX_WAITERS=1", "MAX_STREAMS=1", "MAX_CONNECTIONS=1",
	} {
		got, warnings, err := load(t, Direct, single(setting)...)
		if err != nil || len(warnings) > 0 || !reflect.DeepEqual(got, want) {
			t.Errorf("with %s: settings %+v, warnings %q, error %v; want the defaults", setting, got, warnings, err)
		}
	}
}

func TestKeyPrefixInTypographicQuotes(t *testing.T) {
	for _, prefix := range []string{"‘lock:’", "’lock:’", "“lock:”", "„lock:“", "«lock:»", `"lock:”`} {
		if _, _, err := load(t, Serve, single("KEY_PREFIX="+prefix)...); err == nil || !strings.Contains(err.Error(), "quotes") {
			t.Errorf("error for %s = %v, want one about quotes", prefix, err)
		}
	}
	mustLoad(t, single("KEY_PREFIX=l’atelier:")...)
}

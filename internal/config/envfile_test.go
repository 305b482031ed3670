package config

import (
	"fmt"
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

const otherLines = `NAME=Bob's Shop
KEY="-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQ==
-----END PUBLIC KEY-----"
FEATURES='{
  "LOCKSIDECAR_URL": true
}'
; LOCKSIDECAR_KEY_PREFIX=systemd:
## LOCKSIDECAR_KEY_PREFIX=comment:
WORKERS=4 # not LOCKSIDECAR_KEY_PREFIX=comment:
COMMAND="LOCKSIDECAR_KEY_PREFIX=a: env LOCKSIDECAR_HOLDER=b job"
MY_LOCKSIDECAR_URL=${LOCKSIDECAR_URL}
KEY_PREFIX=cache:
ENVIRONMENT=locksidecar_test
ARGS=(-e "LOCKSIDECAR_URL=$URL")
POD_NAME=web
HTTP_PROXY
pool.maximum-size=5
` + "CITY=M\xfcnchen\n"

func TestEnvFileAsPeopleSaveIt(t *testing.T) {
	const clean = "LOCKSIDECAR_KEY_PREFIX='lock:production:'\nLOCKSIDECAR_REDIS_ADDRS='redis:6379'\n"
	crlf := strings.ReplaceAll(clean, "\n", "\r\n")
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
	verify.NoError(t, err)
	want := mustLoad(t, single("KEY_PREFIX=lock:production:")...)

	for name, content := range map[string]string{
		"clean":             clean,
		"export":            strings.ReplaceAll(clean, "LOCKSIDECAR_", "export LOCKSIDECAR_"),
		"comments":          "# Bob's settings\n\n" + strings.ReplaceAll(clean, "\n", " #prod\n"),
		"CR":                "# settings\r" + strings.ReplaceAll(clean, "\n", "\r"),
		"CRLF":              crlf,
		"byte order mark":   byteOrderMark + clean,
		"UTF-16":            utf16,
		"no quotes":         strings.ReplaceAll(clean, "'", ""),
		"double quotes":     strings.ReplaceAll(clean, "'", `"`),
		"spaces":            "  " + strings.ReplaceAll(clean, "=", " = "),
		"space after =":     strings.ReplaceAll(clean, "=", "= "),
		"no final newline":  strings.TrimSpace(clean),
		"tabs":              "\t" + strings.ReplaceAll(clean, "\n", "\t# prod\n"),
		"concatenated":      byteOrderMark + strings.Replace(clean, "\n", "\n"+byteOrderMark, 1),
		"export and spaces": strings.NewReplacer("LOCKSIDECAR_", "export  LOCKSIDECAR_", "=", " = ").Replace(clean),
		"shared":            otherLines + clean + otherLines,
		"repeated name":     "LOCKSIDECAR_KEY_PREFIX=first:\n" + clean,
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
		`"it's"`:           `it's`,
		`'it'"'"'s'`:       `it's`,
		`'a$b&c "d\e #'`:   `a$b&c "d\e #`,
		`"it's \$A \" \\"`: `it's $A " \`,
		`'café' # comment`: `café`,
		`a(b)! c*~`:        `a(b)! c*~`,
		`'a BC=d'`:         `a BC=d`,
		` YQ==`:            `YQ==`,
		`'café'`:           `café`,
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
		"LOCKSIDECAR_HOLDER":       "a B=c",
	} {
		verify.NoError(t, readEnvFile(t, name+"= replaced\n"+name+"='"+value+"'\n# "+name+"= a comment"))
		verify.Equal(t, name, Getenv(name), value)

		verify.NoError(t, readEnvFile(t, name+" = '"+value+"'"))
		verify.Equal(t, name+" with spaces", Getenv(name), value)
	}
}

func TestEnvFileAcceptsWhatOnlyAShellRejects(t *testing.T) {
	for _, value := range []string{"1h 30m", "a:6379, b:6379", "{shop}:", "postgres://db/locks?sslmode=require&connect_timeout=5"} {
		verify.NoError(t, readEnvFile(t, "LOCKSIDECAR_HOLDER="+value+" # Bob's"))
		verify.Equal(t, "the value", Getenv("LOCKSIDECAR_HOLDER"), value)
	}
}

func TestEnvFileErrorsNameTheLineAndNoValue(t *testing.T) {
	const password = "LOCKSIDECAR_REDIS_PASSWORD="
	for line, want := range map[string]string{
		password + `ZZ'ZZ`:                                    "double quotes",
		password + `ZZ'ZZ'ZZ`:                                 "do not enclose",
		password + `'ZZ' 'ZZ'`:                                "do not enclose",
		password + "'ZZ\nZZ'":                                 "on one line",
		password + `ZZ"ZZ`:                                    "do not enclose",
		password + `'ZZ'\''ZZ'`:                               "backslash",
		password + `"Z\Z"`:                                    "backslash",
		password + `Z\Z`:                                      "backslash",
		password + "'ZZ\xe9'":                                 "UTF-8",
		password + `ZZ#ZZ`:                                    "a # without a space",
		password + `#ZZ`:                                      "a # without a space",
		password + `'ZZ'#ZZ`:                                  "a # without a space",
		password + `$ZZ`:                                      "a $",
		password + `"${ZZ}"`:                                  "a $",
		password + `ZZ$$ZZ`:                                   "a $",
		password + "`ZZ`":                                     "a backtick",
		password + `'ZZ';`:                                    "a ;",
		password + `ZZ>ZZ`:                                    "a ;",
		password + `ZZ&ZZ=Z`:                                  "a ;",
		password + `Z?Z && ZZ`:                                "a ;",
		password + `~/ZZ`:                                     "a ~",
		"export " + password + `{Z,Z}`:                        "braces",
		"export " + password + `ZZ ZZ`:                        "has a second variable",
		password + `(ZZ)`:                                     "a (",
		password + "ZZ\u00a0":                                 "invisible",
		"LOCKSIDECAR_KEY_PREFIX=ZZ#ZZ":                        "can change the key prefix",
		`export "` + password + `ZZ"`:                         "write NAME=",
		`export A=1 'LOCKSIDECAR_HOLDER'=ZZ`:                  "write NAME=",
		`Environment="` + password + `ZZ"`:                    "write NAME=",
		"Environment=" + password + "ZZ":                      "write NAME=",
		": ${LOCKSIDECAR_HOLDER:=ZZ}":                         "write NAME=",
		"unset LOCKSIDECAR_HOLDER":                            "write NAME=",
		"locksidecar_key_prefix=ZZ":                           "upper case",
		"LOCKSIDECAR_key_prefix=ZZ":                           "upper case",
		"LOCKSIDECAR_KEY_PREFIX":                              "write NAME=",
		"LOCKSIDECAR_KEY_PREFIX: ZZ":                          "write NAME=",
		"set " + password + "ZZ":                              "write NAME=",
		"\u00a0" + password + "ZZ":                            "write NAME=",
		`"` + password + `ZZ"`:                                "write NAME=",
		"export LOCKSIDECAR_KEY_PREFIX=a: " + password + "ZZ": "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX='a:'" + password + "ZZ":       "do not enclose",
		"LOCKSIDECAR_KEY_PREFIX=a: PGPASSWORD=ZZ":             "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX=a:;PGPASSWORD=ZZ":             "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX=a:;PGPASSWORD=Z@Z":            "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX=a:;URL=postgres://u:ZZ@db":    "has a second variable",
		"LOCKSIDECAR_REDIS_ADDRS=redis://u:p@r;SECRET=Z@Z":    "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX = PGPASSWORD=ZZ":              "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX=\tPGPASSWORD=ZZ":              "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX = a: LOCKSIDECAR_HOLDER = ZZ": "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX = a: PGPASSWORD = ZZ":         "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX= PGPASSWORD=ZZ":               "has a second variable",
		"LOCKSIDECAR_KEY_PREFIX='' PGPASSWORD=ZZ":             "has a second variable",
		"export LOCKSIDECAR_HOLDER=  PGPASSWORD='ZZ'":         "has a second variable",
		"LOCKSIDECAR_DEFAULT_TTL=30s db_password=ZZ":          "has a second variable",
		"LOCKSIDECAR_POSTGRES_URL=postgres:///a;PGUSER=ZZ":    "has a second variable",
		"LANG=C LOCKSIDECAR_KEY_PREFIX=a:":                    "write NAME=",
	} {
		err := readEnvFile(t, "LOCKSIDECAR_REDIS_ADDRS=redis:6379\n"+line+"\n")
		if err == nil {
			t.Errorf("no error for %.60q", line)
			continue
		}
		path, message, _ := strings.Cut(err.Error(), ": ")
		verify.Contains(t, "the error's path", path, "/file")
		verify.Contains(t, "the error", message, "line 2 is invalid")
		verify.Contains(t, "the error for "+line, message, want)
		if strings.Contains(message, "Z") {
			t.Errorf("error = %q, want no part of the value", message)
		}
	}
}

// No line of such a file would look like one of ours.
func TestEnvFileInUTF16NeedsAByteOrderMark(t *testing.T) {
	content, err := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String("LOCKSIDECAR_KEY_PREFIX=a:\n")
	verify.NoError(t, err)
	verify.Contains(t, "the error", fmt.Sprint(readEnvFile(t, content)), "UTF-8")
}

func TestFileAboveItsLimitIsRefused(t *testing.T) {
	large := writeFile(t, strings.Repeat("a", 4<<20+1))
	verify.Contains(t, "the error", fmt.Sprint(ReadEnvFile(large)), "larger than 1 MiB")

	for setting, want := range map[string]string{
		"REDIS_PASSWORD_FILE": "1 MiB", "API_TOKEN_FILE": "1 MiB", "REDIS_TLS_CA_FILE": "4 MiB", "REDIS_TLS_CERT_FILE": "1 MiB",
	} {
		_, _, err := load(t, Serve, single("REDIS_TLS=true", "REDIS_TLS_CERT_FILE="+writeFile(t, ""), "REDIS_TLS_KEY_FILE="+writeFile(t, ""), setting+"="+large)...)
		verify.Contains(t, "the error for "+setting, fmt.Sprint(err), large+" is larger than "+want)
	}
}

func TestEnvFileHasTheChecksOfTheEnvironment(t *testing.T) {
	verify.NoError(t, readEnvFile(t, "LOCKSIDECAR_REDIS_ADDRS=redis:6379\nLOCKSIDECAR_KEY_PREFX=a:\nKEY_PREFIX=a:\n"))
	_, warnings, err := load(t, Direct)
	if err == nil {
		t.Fatal("no error for a misspelled name")
	}
	verify.Contains(t, "the error", err.Error(), "did you mean LOCKSIDECAR_KEY_PREFIX")
	verify.Equal(t, "warnings about another program's KEY_PREFIX", len(warnings), 0)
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

package postgres

import (
	"context"
	_ "embed"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/locksidecar/locksidecar/internal/store"
)

// DefaultSchema is the default of Config.Schema.
const DefaultSchema = "locksidecar"

// schemaVersion identifies the tables and functions. The table lock_schema lists every version
// that a schema supports, so a later release can add its own without locking this one out.
const schemaVersion = 1

var errSchemaVersion = refusal(store.ReasonFailed, "the schema belongs to another version of locksidecar; upgrade this sidecar", nil)

// maxIdentifierBytes is the length at which PostgreSQL silently truncates a name.
const maxIdentifierBytes = 63

//go:embed schema.sql
var createSQL string

const (
	sidecarGrantsSQL = `
-- For the sidecars.
GRANT USAGE ON SCHEMA {{schema}} TO {{role}};
GRANT SELECT ON {{schema}}.lock_schema TO {{role}};
GRANT SELECT, INSERT, UPDATE, DELETE ON {{schema}}.lock_records, {{schema}}.lock_grants TO {{role}};
GRANT EXECUTE ON FUNCTION {{schema}}.lock_swap, {{schema}}.check TO {{role}};
`
	applicationGrantsSQL = `
-- For an application that guards its transactions.
GRANT USAGE ON SCHEMA {{schema}} TO {{role}};
GRANT EXECUTE ON FUNCTION {{schema}}.check TO {{role}};
`
)

// schema is a name that has passed CheckSchemaName, and so needs no escaping.
type schema string

// CheckSchemaName returns an error unless name can be used as Config.Schema.
func CheckSchemaName(name string) error {
	valid := regexp.MustCompile(`^[a-z0-9_-]+$`).MatchString(name)
	if !valid || len(name) > maxIdentifierBytes || strings.HasPrefix(name, "pg_") {
		return fmt.Errorf("the schema name %q must consist of 1 to %d lowercase letters, digits, _ and -, and must not start with pg_", name, maxIdentifierBytes)
	}
	return nil
}

// expand fills in the placeholders of SQL text.
func (s schema) expand(sql string) string {
	return strings.NewReplacer(
		"{{schema}}", `"`+string(s)+`"`,
		"{{name}}", string(s),
		"{{version}}", strconv.Itoa(schemaVersion),
	).Replace(sql)
}

// SchemaSQL returns a script that creates the schema unless it exists, and grants the
// privileges that sidecars and applications need.
func SchemaSQL(name, sidecarRole string, applicationRoles []string) (string, error) {
	if err := CheckSchemaName(name); err != nil {
		return "", err
	}

	s := schema(name)
	script := s.expand(createSQL)
	grants := sidecarGrantsSQL
	for _, role := range append([]string{sidecarRole}, applicationRoles...) {
		if err := checkRoleName(role); err != nil {
			return "", err
		}
		script += strings.ReplaceAll(s.expand(grants), "{{role}}", pgx.Identifier{role}.Sanitize())
		grants = applicationGrantsSQL
	}
	return script, nil
}

func checkRoleName(role string) error {
	if role == "" || len(role) > maxIdentifierBytes || !utf8.ValidString(role) || strings.ContainsFunc(role, unicode.IsControl) {
		return fmt.Errorf("the role name %q must be 1 to %d bytes of UTF-8 without control characters", role, maxIdentifierBytes)
	}
	return nil
}

// ensure creates the schema if it is missing.
func (s schema) ensure(ctx context.Context, conn *pgx.Conn) error {
	if encoding := conn.PgConn().ParameterStatus("server_encoding"); encoding != "UTF8" && encoding != "SQL_ASCII" {
		return refusal(store.ReasonFailed, "the database's encoding cannot represent every key; use a database with the encoding UTF8", nil)
	}

	const existsSQL = `SELECT EXISTS (SELECT FROM pg_catalog.pg_tables WHERE schemaname = $1 AND tablename = 'lock_schema')`
	var exists bool
	if err := conn.QueryRow(ctx, existsSQL, string(s)).Scan(&exists); err != nil {
		return err
	}
	if exists {
		return nil
	}
	return s.create(ctx, conn)
}

// create sends one message, so that a paused sidecar cannot keep the advisory lock. With a
// higher isolation level, the script would not see the tables that it has waited for.
func (s schema) create(ctx context.Context, conn *pgx.Conn) error {
	const prelude = "SET TRANSACTION ISOLATION LEVEL READ COMMITTED; SET LOCAL synchronous_commit = on;\n"
	return conn.PgConn().Exec(ctx, prelude+s.expand(createSQL)).Close()
}

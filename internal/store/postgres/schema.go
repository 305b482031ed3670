package postgres

import (
	_ "embed"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
)

// DefaultSchema is the default of Config.Schema.
const DefaultSchema = "locksidecar"

// schemaVersion identifies the tables and functions. The table lock_schema lists every version
// that a schema supports, so a later release can add its own without locking this one out.
const schemaVersion = 1

// maxIdentifierBytes is the length at which PostgreSQL silently truncates a name.
const maxIdentifierBytes = 63

//go:embed schema.sql
var createSQL string

// Expressions that need no privilege.
const (
	// presentSQL is an array with the names of the schema's objects that exist. A primary key
	// has its default name here, whatever a tool has renamed it to.
	presentSQL = `ARRAY(
    SELECT name FROM pg_catalog.pg_namespace AS n, LATERAL (
      SELECT relname::text FROM pg_catalog.pg_class
      WHERE relnamespace = n.oid AND relname IN ('lock_schema', 'lock_records', 'lock_grants', 'lock_records_keep_hour_idx')
      UNION SELECT relname || '_pkey' FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_index ON indrelid = c.oid AND indisprimary
      WHERE relnamespace = n.oid AND relname IN ('lock_schema', 'lock_records', 'lock_grants')
      UNION SELECT proname::text FROM pg_catalog.pg_proc
      WHERE pronamespace = n.oid AND (proname = 'lock_swap' OR proname = 'check' AND proargnames = '{key, token, prefix}')) AS object (name)
    WHERE nspname = '{{name}}')`

	// publishedSQL is true if a new table of the schema becomes part of a publication.
	publishedSQL = `EXISTS (
    SELECT FROM pg_catalog.pg_publication WHERE puballtables
    UNION ALL SELECT FROM pg_catalog.pg_depend JOIN pg_catalog.pg_namespace AS n ON n.oid = refobjid
    WHERE classid = pg_catalog.to_regclass('pg_catalog.pg_publication_namespace')
      AND refclassid = 'pg_catalog.pg_namespace'::regclass AND nspname = '{{name}}')`
)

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
	sql = strings.NewReplacer("{{present}}", presentSQL, "{{published}}", publishedSQL).Replace(sql)
	return strings.NewReplacer(
		"{{schema}}", `"`+string(s)+`"`,
		"{{name}}", string(s),
		"{{version}}", strconv.Itoa(schemaVersion),
	).Replace(sql)
}

// SchemaSQL returns a script that creates what is missing of the schema, and grants the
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

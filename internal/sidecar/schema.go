package sidecar

import "github.com/locksidecar/locksidecar/internal/store/postgres"

// DefaultPostgresSchema is the default of LOCKSIDECAR_POSTGRES_SCHEMA.
const DefaultPostgresSchema = postgres.DefaultSchema

// PostgresSchemaSQL returns the SQL that prepares a database for sidecars that may not
// create tables, and for the applications that guard their transactions.
func PostgresSchemaSQL(schema, sidecarRole string, applicationRoles []string) (string, error) {
	return postgres.SchemaSQL(schema, sidecarRole, applicationRoles)
}

package main

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/config"
	"github.com/locksidecar/locksidecar/internal/sidecar"
)

const schemaVariable = "LOCKSIDECAR_POSTGRES_SCHEMA"

func schemaCommand() *cobra.Command {
	var schema, role string
	var applicationRoles []string

	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print the SQL that prepares a PostgreSQL database",
		Long: `Print the SQL that creates the PostgreSQL store's schema and grants its
privileges. An administrator must run it if the sidecars' role may not create
tables, or if an application with another role calls the function check. The
roles must exist. Running the SQL again is safe, and creates what is missing.

If the database has a publication FOR ALL TABLES, prepare its subscribers first,
or they stop replicating: see docs/deploy/stores/postgres.md#logical-replication.`,
		Example: `  locksidecar schema --role shop | psql -v ON_ERROR_STOP=1 shop`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			name := cmp.Or(schema, config.Getenv(schemaVariable), sidecar.DefaultPostgresSchema)
			script, err := sidecar.PostgresSchemaSQL(name, role, applicationRoles)
			if err != nil {
				return exitErrorf(exitUsage, "%w", err)
			}

			_, err = fmt.Fprint(cmd.OutOrStdout(), script)
			return err
		},
	}

	flags := cmd.Flags()
	flags.StringVar(&schema, "schema", "", "`NAME` of the schema (default $"+schemaVariable+" or "+sidecar.DefaultPostgresSchema+")")
	flags.StringVar(&role, "role", "locksidecar", "`ROLE` in the sidecars' URL, or a group that it belongs to")
	flags.StringArrayVar(&applicationRoles, "app-role", nil, "`ROLE` that may call the function check; can be repeated")
	flags.Lookup("app-role").DefValue = "" // instead of []
	return cmd
}

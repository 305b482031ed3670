package main

import (
	"context"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/cli"
)

func drainCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Make the sidecar refuse new locks",
		Long: `Make the sidecar refuse new locks and cancel all waiting requests. It keeps
renewing the locks that it holds. The sidecar accepts new locks again only after
a restart. Use this command in a preStop hook.`,
		Args: cobra.NoArgs,
	}
	return clientCommand(cmd, postTo("/drain"))
}

func quitCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "quit",
		Short: "Shut down the sidecar",
		Long: `Shut down the sidecar, as SIGTERM does. The sidecar exits with code 0. This
command returns as soon as the shutdown has started. Use it at the end of a Job
on clusters without native sidecars.`,
		Example: `  trap 'locksidecar quit' EXIT`,
		Args:    cobra.NoArgs,
	}
	return clientCommand(cmd, postTo("/quit"))
}

// postTo implements a command that sends one POST request without parameters.
func postTo(path string) clientFunc {
	return func(ctx context.Context, _ *cobra.Command, sidecar *cli.Client, _ []string) error {
		_, err := sidecar.Call(ctx, http.MethodPost, path, nil, nil)
		return err
	}
}

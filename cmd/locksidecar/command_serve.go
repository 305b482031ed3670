package main

import (
	"errors"
	"os"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/config"
	"github.com/locksidecar/locksidecar/internal/sidecar"
)

func devCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "dev",
		Short: "Run a sidecar with in-memory locks, for development",
		Long: `Run a sidecar that keeps its locks in memory and needs no store. The locks are
not shared with other sidecars, so do not use it in production. It ignores the
settings of all stores, and LOCKSIDECAR_STATE_DIR.`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return runServe(config.Dev) },
	}
}

// runServe runs a sidecar until it is stopped.
func runServe(use config.Use) error {
	err := sidecar.Run(sidecar.Options{
		Use:   use,
		Build: sidecar.Build(readBuildInfo()),
		Abort: func(sig syscall.Signal) { os.Exit(exitSignal + int(sig)) },
	})
	if errors.Is(err, sidecar.ErrFailed) {
		return exitSilently(exitFailure)
	}
	return err
}

package main

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/locksidecar/locksidecar/internal/config"
)

const envFileFlag = "env-file"

// addEnvFileFlag adds --env-file to the sidecar and to every command.
func addEnvFileFlag(root *cobra.Command) {
	value := &checkedValue{typeName: "PATH"}
	value.normalize = func(path string) (string, error) {
		switch {
		case path == "":
			return "", errors.New("must not be empty")
		case value.text != "" && value.text != path:
			return "", errors.New("only one file can be read") // dropping the first could change the key prefix
		}
		return path, nil
	}
	root.PersistentFlags().Var(value, envFileFlag, "Read LOCKSIDECAR_* settings from a file, which overrides the environment")
	_ = root.RegisterFlagCompletionFunc(envFileFlag, completeFiles)
}

// readEnvFile reads the file of --env-file, if the flag is set.
func readEnvFile(cmd *cobra.Command) error {
	if !cmd.Flags().Changed(envFileFlag) {
		return nil
	}
	if err := config.ReadEnvFile(cmd.Flag(envFileFlag).Value.String()); err != nil {
		return exitErrorf(exitConfig, "--%s: %w", envFileFlag, err)
	}
	return nil
}

// withEnvFile completes a suggested command, so that it has the settings of cmd.
func withEnvFile(cmd *cobra.Command, suggestion string) string {
	words := []string{suggestion}
	for _, flag := range changedFlags(cmd, envFileFlag) {
		words = append(words, shellQuote(flag))
	}
	return strings.Join(words, " ")
}

package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
)

func installCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "install DIR",
		Short: "Copy this binary into a directory",
		Long: `Copy this binary to DIR/locksidecar with mode 0755. Use a shared volume as DIR to
make the binary available to containers whose images do not include it. An
existing file is replaced atomically, even while it is running.`,
		Example: `  locksidecar install /opt/locksidecar`,
		Args:    cobra.ExactArgs(1),
		RunE:    runInstall,
	}
	cmd.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveDefault) // complete paths
	return cmd
}

func runInstall(cmd *cobra.Command, args []string) error {
	target := filepath.Join(args[0], "locksidecar")
	if err := copyExecutable(target); err != nil {
		return fmt.Errorf("cannot write %s: %w", target, err)
	}

	_, err := fmt.Fprintln(cmd.OutOrStdout(), target)
	return err
}

// copyExecutable copies the running binary to target. It renames a temporary file,
// because a running binary cannot be overwritten and a partial one must never run.
//
// An injected sidecar runs this at every start, and a failure would kill it. An identical target is
// therefore kept, and the temporary file has one name for each host, so that killed copies do not
// fill the disk.
func copyExecutable(target string) error {
	source, err := os.Executable()
	if err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(target))
	if err != nil {
		return err
	}
	defer dir.Close()
	_ = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX) // best effort, against a second copy on this host

	if sum := checksum(target); sum != "" && sum == checksum(source) {
		return nil
	}

	binary, err := os.Open(source)
	if err != nil {
		return err
	}
	defer binary.Close()

	host, _ := os.Hostname()
	name := filepath.Join(dir.Name(), ".locksidecar-"+host)
	_ = os.Remove(name)
	temp, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name())
	defer temp.Close()

	if _, err := io.Copy(temp, binary); err != nil { // the memory limit can be as low as 32 MiB
		return err
	}
	if err := temp.Chmod(0o755); err != nil { // independent of the umask
		return err
	}
	if err := temp.Sync(); err != nil {
		return err
	}
	if err := temp.Close(); err != nil {
		return err
	}
	return os.Rename(temp.Name(), target)
}

// checksum returns "" unless the path is a readable file with mode 0755.
func checksum(path string) string {
	if info, err := os.Lstat(path); err != nil || info.Mode() != 0o755 {
		return ""
	}
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()

	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return ""
	}
	return string(sum.Sum(nil))
}

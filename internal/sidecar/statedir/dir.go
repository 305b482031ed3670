// Package statedir stores the locker's journal in a directory, so that a sidecar can
// recover its locks after a crash. The locker interprets the records.
//
// The configured directory may belong to another user, as the root of a volume does.
// The files are therefore in a private subdirectory:
//
//	state       the records, appended one per line
//	state.next  reserved space, which becomes the next state file during compaction
//
// Nothing is synced to disk. The kernel keeps what a killed process has written, and
// no recorded lease is valid after a reboot.
package statedir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/locksidecar/locksidecar/internal/base/clock"
	"github.com/locksidecar/locksidecar/internal/locker"
)

const (
	subdirectory = "locksidecar"
	stateFile    = "state"
	nextFile     = "state.next"
)

// Config configures a state directory. All fields except Boot are required.
type Config struct {
	Dir          string        // an existing directory
	Scope        string        // identifies the store; records of another scope are not trusted
	StoreTimeout time.Duration // of this process
	Log          *slog.Logger
	Boot         string // the boot ID; read from the kernel if empty
}

// Dir is an open state directory. It implements locker.Journal.
type Dir struct {
	cfg    Config
	log    *slog.Logger
	create func(path string) (file, error) // replaced in tests

	mu      sync.Mutex // guards the fields below
	lock    *os.File   // the subdirectory, locked with flock; nil after Close
	failure error      // of the last Write

	claims map[locker.GrantID]claim // live claims
	ended  [1 << 13]locker.GrantID  // recently deleted IDs, indexed by ID modulo the length
	floor  locker.Floor

	file      file  // the state file; nil if it must be rewritten first
	size      int64 // of file
	compactAt int64 // the size that triggers a compaction
}

// claim is the last record of a claim.
type claim struct {
	at   clock.Instant
	line []byte
}

// file is the subset of *os.File that Dir uses.
type file interface {
	io.WriteCloser
	Truncate(size int64) error
}

// Open locks the directory and returns what the previous process saved. The state file
// is not modified until the first Write. A damaged file is logged and is not an error.
func Open(cfg Config) (*Dir, locker.Saved, error) {
	if cfg.Boot == "" {
		// Only Linux has this file. Without a boot ID, no saved state is trusted.
		id, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
		cfg.Boot = strings.TrimSpace(string(id))
	}

	d := &Dir{cfg: cfg, create: createFile, claims: make(map[locker.GrantID]claim)}
	d.log = cfg.Log.With("file", d.path(stateFile))
	saved, err := d.open()
	if err != nil {
		d.Close()
		return nil, locker.Saved{}, fmt.Errorf("state directory %s: %w", cfg.Dir, err)
	}
	return d, saved, nil
}

func createFile(path string) (file, error) {
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
}

func (d *Dir) path(name string) string { return filepath.Join(d.cfg.Dir, subdirectory, name) }

func (d *Dir) open() (saved locker.Saved, err error) {
	if err := os.Mkdir(d.path(""), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return saved, fmt.Errorf("cannot create a subdirectory: %w", err)
	}

	lock, err := openPrivate(d.path(""), syscall.O_DIRECTORY, 0o700)
	if err != nil {
		return saved, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = lock.Close()
		return saved, fmt.Errorf("another sidecar is using it; give each sidecar its own LOCKSIDECAR_STATE_DIR (%w)", err)
	}
	d.lock = lock

	if !inMemory(lock) {
		d.cfg.Log.Warn("the state directory is not in memory: secret lock tokens may be written to disk", "dir", d.cfg.Dir,
			"advice", "use a volume in memory, such as an emptyDir with medium: Memory")
	}

	if err := d.reserve(); err != nil && !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return saved, err
	}

	state, err := openPrivate(d.path(stateFile), 0, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return saved, nil
	}
	if err != nil {
		return saved, err
	}
	defer state.Close()

	text, err := io.ReadAll(state)
	if err != nil {
		return saved, err
	}
	return d.load(text), nil
}

// openPrivate opens a file or directory for reading and restricts its permissions. It
// fails if another user owns it. The kubelet grants the volume's fsGroup access to all
// files, and does so again when it restarts.
func openPrivate(path string, flags int, mode fs.FileMode) (*os.File, error) {
	// Do not follow a symbolic link that another container planted, or block on a FIFO.
	f, err := os.OpenFile(path, flags|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}

	var stat syscall.Stat_t
	err = syscall.Fstat(int(f.Fd()), &stat)
	if err == nil && int(stat.Uid) != os.Geteuid() {
		err = fmt.Errorf("%s belongs to user %d, and this process is user %d", path, stat.Uid, os.Geteuid())
	}
	if err == nil {
		err = f.Chmod(mode)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// inMemory reports whether a file is on tmpfs or ramfs. If that is unknown, it returns
// true.
func inMemory(f *os.File) bool {
	const (
		tmpfsMagic = 0x01021994
		ramfsMagic = 0x858458f6
	)
	var stat syscall.Statfs_t
	err := syscall.Fstatfs(int(f.Fd()), &stat)
	return err != nil || uint32(stat.Type) == tmpfsMagic || uint32(stat.Type) == ramfsMagic
}

// Close compacts the file, which removes old tokens, and unlocks the directory.
func (d *Dir) Close() {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.lock == nil {
		return
	}

	if d.file != nil || d.failure != nil { // there was a Write
		if err := d.compact(); err != nil {
			d.log.Warn("cannot compact the state file: it still contains released locks", "err", err,
				"advice", "enlarge or replace the volume")
		}
	}
	if d.file != nil {
		_ = d.file.Close()
	}
	_ = os.Remove(d.path(nextFile))
	_ = d.lock.Close() // releases the flock
	d.lock = nil
}

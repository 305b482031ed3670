package examples

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

var (
	curlOnLock  = regexp.MustCompile(`(?s)curl.*/locks/|/locks/.*curl`)
	lockPath    = regexp.MustCompile(`/locks/[\w/-]+`)
	messageID   = regexp.MustCompile(`message='([\w-]+)'`)
	snippetWork = regexp.MustCompile(`echo "working[^"]*"`)
	lifetime    = regexp.MustCompile(`\b(max_hold|ttl)=\w+`)
)

// Readers paste these blocks, so each must be safe with two copies and after a crash.
func TestCurlSnippets(t *testing.T) {
	for _, page := range pages() {
		for i, block := range readBlocks(t, page) {
			code := block.code
			if !curlOnLock.MatchString(code) {
				continue
			}
			if strings.Contains(code, "kubectl exec") { // e2e runs it
				if !strings.Contains(code, "max_hold=") || strings.Contains(code, "DELETE") {
					t.Errorf("%s: want a request in a pod to leave its lock to max_hold:\n%s", page, code)
				}
				continue
			}

			for name, test := range map[string]func(snippet){
				"copies take turns":                  snippet.takesTurns,
				"late copy leaves the next one held": snippet.releasesOnlyOwnLock,
				"crash frees the lock":               snippet.freesLockAfterCrash,
			} {
				t.Run(fmt.Sprintf("%s/%d/%s", filepath.Base(page), i+1, name), func(t *testing.T) {
					t.Parallel()
					if !snippetWork.MatchString(code) {
						t.Fatalf("want a script that matches %s:\n%s", snippetWork, code)
					}
					test(snippet{t, sidecartest.Start(t), code})
				})
			}
		}
	}
}

// snippet is a shell script from the documentation that locks with curl.
type snippet struct {
	t       *testing.T
	sidecar *sidecartest.Process
	code    string
}

// path returns the path of the snippet's lock, with its ID if it has one.
func (s snippet) path() string {
	path := lockPath.FindString(s.code)
	if id := messageID.FindStringSubmatch(s.code); id != nil {
		path += "?id=" + id[1]
	}
	return path
}

// start runs a copy whose work lasts until finish is called. The lock's time limit
// is replaced with limit.
func (s snippet) start(limit string) (process *sidecartest.Process, finish func()) {
	finished := filepath.Join(s.t.TempDir(), "finished")
	work := fmt.Sprintf(`{ echo working; until [ -e '%s' ]; do sleep 0.05; done; }`, finished)

	code := snippetWork.ReplaceAllLiteralString(pointAt(s.sidecar, s.code), work)
	code = lifetime.ReplaceAllString(code, "$1="+limit)
	return start(s.t, s.sidecar, "sh", "-c", code), func() {
		if err := os.WriteFile(finished, nil, 0o600); err != nil {
			s.t.Fatal(err)
		}
	}
}

func (s snippet) takesTurns() {
	first, finishFirst := s.start("10m")
	first.Await("working")
	second, finishSecond := s.start("10m")
	awaitWaiting(s.t, s.sidecar)
	if output := second.Stdout.String(); strings.Contains(output, "working") {
		s.t.Errorf("output of the second copy while the first works = %q, want no work", output)
	}

	finishFirst()
	finishSecond()
	first.WantExit(0)
	if messageID.MatchString(s.code) {
		s.wantSkipped(second)
		return
	}
	second.WantExit(0, "working")
	s.sidecar.Must(201, "POST", s.path(), "")
}

// wantSkipped checks a copy that has waited for a successful run with the same ID.
func (s snippet) wantSkipped(duplicate *sidecartest.Process) {
	duplicate.WantExit(0)
	if output := duplicate.Stdout.String(); strings.Contains(output, "working") {
		s.t.Errorf("output of the duplicate = %q, want no work", output)
	}
	s.sidecar.Must(409, "POST", s.path(), "")
}

func (s snippet) releasesOnlyOwnLock() {
	late, finishLate := s.start("3s")
	late.Await("working")
	next, _ := s.start("10m")
	next.Await("working")

	finishLate()
	if code := late.WaitExit(); code == 0 {
		s.t.Error("the copy that lost its lock exited 0, want a failure")
	}
	s.sidecar.Must(409, "POST", s.path(), "")
}

func (s snippet) freesLockAfterCrash() {
	crashed, _ := s.start("3s")
	crashed.Await("working")
	crashed.SignalGroup(syscall.SIGKILL)

	s.sidecar.Must(201, "POST", s.path(), "wait=30s")
}

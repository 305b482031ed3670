package child

import (
	"io/fs"
	"slices"
	"testing"
	"testing/fstest"
)

// listingRecorder records the directories that are listed.
type listingRecorder struct {
	fs.FS
	listed []string
}

func (r *listingRecorder) ReadDir(name string) ([]fs.DirEntry, error) {
	r.listed = append(r.listed, name)
	return fs.ReadDir(r.FS, name)
}

func TestReadProcessesListsOnlyTheTopDirectory(t *testing.T) {
	proc := &listingRecorder{FS: fstest.MapFS{
		"1/stat":    {Data: []byte("1 (init) S 0 1 1 0")},
		"42/stat":   {Data: []byte("42 (a) b) R 1 40 30 0")},
		"43":        {Mode: fs.ModeDir}, // it has just exited
		"self/stat": {Data: []byte("42 (a) b) R 1 40 30 0")},
	}}

	want := []process{{pid: 1, group: 1, session: 1}, {pid: 42, parent: 1, group: 40, session: 30}}
	if got := readProcesses(proc); !slices.Equal(got, want) {
		t.Errorf("processes = %+v, want %+v", got, want)
	}
	if want := []string{"."}; !slices.Equal(proc.listed, want) {
		t.Errorf("listed directories = %q, want %q", proc.listed, want)
	}
}

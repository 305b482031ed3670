package examples

import (
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

func TestPipInstallsFromAGitURL(t *testing.T) {
	t.Parallel()
	command := findAll(t, "docs/deploy/install.md", "`(pip install 'git\\+URL.*?)`")[0][1]
	term := newTerminal(t, sidecartest.Start(t))
	term.run(offline)
	term.run(`git init -q . && git add clients && git -c user.name=test -c user.email=test@example.com commit -qm clients
		/usr/bin/python3 -m venv --system-site-packages venv && . venv/bin/activate`)

	// Without an index, pip must use Debian's setuptools.
	term.run(strings.Replace(command, "URL", `file://localhost/'"$(python3 -c 'import os, urllib.parse; print(urllib.parse.quote(os.getcwd()))')"'`, 1) + " --no-build-isolation")
	term.save("app.py", findBlock(t, "README.md", "import locksidecar"))
	term.start("python3 app.py").WantExit(0, "working")
}

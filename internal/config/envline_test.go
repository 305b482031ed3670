package config

import (
	"math/rand/v2"
	"os/exec"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

func randomLine(random *rand.Rand, name string) string {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	text := func(maxPieces int) (text string) {
		for range random.IntN(maxPieces + 1) {
			special := pick(`'`, `"`, `\`, `\\`, `\"`, `\$`, "$", "$x", "`", "#", " #", " ", "\t", ";", "&", "|", "<", ">", "~", "(", ")", "{", "}", "*", "!")
			text += pick(special, pick("zq", "7", "z:", "=", ",", "..", "?", "-", "é"))
		}
		return text
	}

	line := pick("", " ", "export ") + pick(name, name, name, name, "'"+name+"'") + pick("=", "=", "=", "= ", " = ")
	for range 1 + random.IntN(2) {
		quote := pick("", "", "'", `"`)
		line += quote + text(4) + quote
	}
	return line + pick("", "", " ", " # it's", text(1))
}

func TestAcceptedLineHasTheShellsValue(t *testing.T) {
	const name = Prefix + "KEY_PREFIX"
	random := rand.New(rand.NewPCG(1, 2))
	dir := t.TempDir() // for a redirection
	var refused, compared int

	for range 3000 {
		line := randomLine(random, name)
		_, value, err := parseLine(line)
		if err != nil {
			refused++
			continue
		}

		// A shell that complains, or leaves the variable unset, has read no single assignment.
		shell := exec.Command("sh", "-uec", line+"\nprintf %s \"$"+name+"\"")
		shell.Dir = dir
		shell.Env = []string{"HOME=/home", "PATH=" + dir}
		want, err := shell.Output()
		if err != nil {
			continue
		}

		compared++
		if value != string(want) {
			t.Errorf("the line %q has the value %q, but %q in sh", line, value, want)
		}
	}
	verify.AtLeast(t, "refused lines", refused, 500)
	verify.AtLeast(t, "compared lines", compared, 250)
}

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// By default, a job has one commit. The tests extract earlier releases, and make release needs the tags.
func TestEachCheckoutHasTheHistory(t *testing.T) {
	workflow := string(must(os.ReadFile("../.github/workflows/ci.yml")))
	checkouts := regexp.MustCompile(`- uses: actions/checkout@.*\n(?: {8}.*\n)*`).FindAllString(workflow, -1)

	// The jobs for PyPI and npm only upload the files of the release.
	jobs := strings.Count(workflow, "runs-on:") - strings.Count(workflow, "if: vars.PUBLISH_TO_")
	if len(checkouts) != jobs || jobs == 0 {
		t.Fatalf("the workflow has %d checkouts and %d jobs that need the source, want one in each", len(checkouts), jobs)
	}

	for _, step := range checkouts {
		if !strings.Contains(step, "fetch-depth: 0") {
			t.Errorf("this step lacks fetch-depth: 0\n%s", step)
		}
	}
}

// wantInJob checks that a job of the workflow contains each text.
func wantInJob(t *testing.T, name string, texts ...string) {
	t.Helper()
	workflow := string(must(os.ReadFile("../.github/workflows/ci.yml")))
	job := regexp.MustCompile(`\n  ` + name + `:\n(?: {4}.*\n)*`).FindString(workflow)
	for _, text := range texts {
		if !strings.Contains(job, text) {
			t.Errorf("the job %s lacks %q", name, text)
		}
	}
}

func TestTagIsCheckedBeforeTheSuites(t *testing.T) {
	wantInJob(t, "preflight", "run: tools/check-tag")
	wantInJob(t, "full", "needs: preflight")
	wantInJob(t, "e2e", "needs: preflight")
}

func TestHTTPServerIsTestedNightlyOnTheNewestGo(t *testing.T) {
	wantInJob(t, "newest-go", "'schedule'", "go-version: stable", "./internal/httpconn", "./internal/httpapi")
}

func TestPyPIAndNpmAreOptionalAndFollowTheRelease(t *testing.T) {
	for job, variable := range map[string]string{"pypi": "PUBLISH_TO_PYPI", "npm": "PUBLISH_TO_NPM"} {
		wantInJob(t, job, "if: vars."+variable+" == 'true'\n", "needs: release", "environment: "+job, "id-token: write")
	}
}

// runCI runs .ci/run with a make that only records its targets, and fails for one of them.
func runCI(t *testing.T, failing string, args ...string) (targets []string, output string, err error) {
	t.Helper()
	dir := t.TempDir()
	for name, script := range map[string]string{
		"make":   `echo "$*" >>"$CALLS"; for word; do [ "$word" != "$FAILING" ] || exit 2; done`,
		"docker": "true",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	calls := filepath.Join(dir, "calls")
	cmd := exec.CommandContext(t.Context(), "../.ci/run", args...)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "CALLS="+calls, "FAILING="+failing, "KIND_NODE_IMAGE=node")
	out, err := cmd.CombinedOutput()

	words := strings.Fields(string(must(os.ReadFile(calls))))
	targets = slices.DeleteFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") })
	slices.Sort(targets)
	return slices.Compact(targets), string(out), err
}

func TestWorkflowHasTheSuitesOfTheFullRun(t *testing.T) {
	want, output, err := runCI(t, "", "full")
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}

	// The first three only build, and the job e2e has the scenarios of the last.
	got := []string{"servers", "kube-apiserver", "compile-tests", "e2e-short"}
	workflow := string(must(os.ReadFile("../.github/workflows/ci.yml")))
	for _, match := range regexp.MustCompile(` targets: (.*)`).FindAllStringSubmatch(workflow, -1) {
		got = append(got, strings.Fields(match[1])...)
	}
	slices.Sort(got)

	if !slices.Equal(got, want) {
		t.Errorf("targets of the workflow = %q, want those of .ci/run full, %q", got, want)
	}
}

func TestEachFailedStepFailsCIAndStopsNoOther(t *testing.T) {
	for _, args := range [][]string{nil, {"full"}} {
		all, _, _ := runCI(t, "", args...)
		for _, failing := range all {
			ran, output, err := runCI(t, failing, args...)
			_, summary, _ := strings.Cut(output, "\nFAILED:\n")
			if err == nil || !strings.Contains(summary, failing) || !slices.Equal(ran, all) {
				t.Errorf(".ci/run %s returned %v, want all steps and a failure of %s:\n%s", args, err, failing, output)
			}
		}
	}
}

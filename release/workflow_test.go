package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// By default, a job has one commit. The tests extract earlier releases, and make release needs the tags.
func TestEachJobHasTheHistory(t *testing.T) {
	workflow := string(must(os.ReadFile("../.github/workflows/ci.yml")))
	checkouts := regexp.MustCompile(`- uses: actions/checkout@.*\n(?: {8}.*\n)*`).FindAllString(workflow, -1)
	if jobs := strings.Count(workflow, "runs-on:"); len(checkouts) != jobs || jobs == 0 {
		t.Fatalf("the workflow has %d checkouts and %d jobs, want one in each job", len(checkouts), jobs)
	}

	for _, step := range checkouts {
		if !strings.Contains(step, "fetch-depth: 0") {
			t.Errorf("this step lacks fetch-depth: 0\n%s", step)
		}
	}
}

package compatibility

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/locksidecar/locksidecar/internal/testutil/sidecartest"
)

func TestChartValues(t *testing.T) {
	buildBoth(t)
	compareFacts(t, func(v *version) []string {
		var facts []string
		for _, chart := range []string{"locksidecar", "locksidecar-lib"} {
			for _, value := range flattenValues(v.readFile(t, "charts/"+chart+"/values.yaml")) {
				facts = append(facts, chart+": "+value)
			}
		}
		return facts
	})
}

// flattenValues returns "a.b: value" for each key of a values file. It relies on
// the files' layout: two spaces per level, and every other value on one line.
func flattenValues(text string) []string {
	var values, path []string
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "# ")
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if !ok {
			continue
		}

		depth := (len(line) - len(strings.TrimLeft(line, " "))) / 2
		path = append(path[:depth], name)
		values = append(values, strings.Join(path, ".")+":"+value)
	}
	return values
}

// The schema also has the values without a default, such as those below stores, and the
// choices for a value such as store.type.
func TestChartSchema(t *testing.T) {
	buildBoth(t)
	compareFacts(t, func(v *version) []string {
		var root schema
		if err := json.Unmarshal([]byte(v.readFile(t, "charts/locksidecar/values.schema.json")), &root); err != nil {
			t.Fatal(err)
		}
		return root.facts("values", root.Definitions)
	})
}

// schema is the part of a JSON schema that says which values exist.
type schema struct {
	Ref                  string `json:"$ref"`
	Definitions          map[string]*schema
	Properties           map[string]*schema
	AdditionalProperties *schema
	Items                *schema
	AllOf                []*schema
	Enum                 []any
}

// UnmarshalJSON ignores the schemas true and false, which have no parts.
func (s *schema) UnmarshalJSON(text []byte) error {
	if text[0] != '{' {
		return nil
	}
	type plain schema
	return json.Unmarshal(text, (*plain)(s))
}

func (s *schema) facts(path string, definitions map[string]*schema) []string {
	if s == nil {
		return nil
	}

	var facts []string
	for _, choice := range s.Enum {
		facts = append(facts, fmt.Sprintf("%s can be %v", path, choice))
	}
	for _, part := range s.AllOf {
		facts = append(facts, part.facts(path, definitions)...)
	}
	for name, property := range s.Properties {
		facts = append(facts, path+"."+name+" exists")
		facts = append(facts, property.facts(path+"."+name, definitions)...)
	}
	return slices.Concat(facts,
		definitions[strings.TrimPrefix(s.Ref, "#/definitions/")].facts(path, definitions),
		s.AdditionalProperties.facts(path+".*", definitions),
		s.Items.facts(path+"[]", definitions),
	)
}

// The chart must define every annotation that the release documents. The tests
// in e2e/chart check what the annotations do.
func TestChartAnnotations(t *testing.T) {
	buildBoth(t)
	var documented []string
	for _, cell := range findAll(latest.readFile(t, "docs/chart.md"), "^\\| (`locksidecar.io/[^|]*)") {
		documented = slices.Concat(documented, findAll(cell, "([\\w-]+)`"))
	}

	defined := findAll(current.readFile(t, "charts/locksidecar/templates/_helpers.tpl"), `^  "([\w-]+)" \(list `)
	checkPreserved(t, documented, defined)
}

// chartValues are the arguments of --set for values that only the templates can judge.
var chartValues = map[string]string{
	"redis.mode is single":    "redis.mode=single,redis.addresses={redis:6379}",
	"store.type is etcd":      "store.type=etcd,store.etcd.addresses={etcd:2379}",
	"store.type is zookeeper": "store.type=zookeeper,store.zookeeper.addresses={zookeeper:2181}",

	"extraEnv refers to the pod's namespace": "redis.addresses={redis:6379},extraEnv.LOCKSIDECAR_KEY_PREFIX=$(POD_NAMESPACE):",
}

// The tests in e2e/chart check what the values render.
func TestChartAcceptsValues(t *testing.T) {
	helm := filepath.Join(sidecartest.Root, "bin/test/upgrade/helm4/helm") // e2e/upgrade builds it there too
	compile(t, "go", "build", "-C", filepath.Join(sidecartest.Root, "e2e"), "-o", helm, "helm.sh/helm/v4/cmd/helm")
	buildBoth(t)

	compareFacts(t, func(v *version) (accepted []string) {
		chart := filepath.Join(v.sourceDir(), "charts/locksidecar")
		for name, values := range chartValues {
			output, err := exec.CommandContext(t.Context(), helm, "template", chart, "--kube-version=1.37.0", "--set", values).CombinedOutput()
			if err == nil {
				accepted = append(accepted, name)
			} else if v == latest {
				t.Errorf("the release refuses %s: %v\n%s", values, err, output)
			}
		}
		return accepted
	})
}

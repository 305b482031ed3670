package charttest

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"sigs.k8s.io/yaml"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const (
	releaseOnExit = "release-on-exit"
	exitHook      = "postStart: {exec: {command: [/opt/locksidecar/locksidecar, release-on-exit]}}"
)

var (
	installHook  = []string{"/locksidecar", "install", "/.locksidecar/bin"}
	injectedHook = []string{"/.locksidecar/bin/locksidecar", "release-on-exit"}
	ownHook      = []string{"/opt/locksidecar/locksidecar", "release-on-exit"}
)

// exitSetUp is what release-on-exit needs in a pod.
type exitSetUp struct {
	Setting string
	HookDir string
	Hooks   map[string][]string // by container, including the sidecar
	Mounts  map[string][]string // by container, as PATH or PATH=SUBPATH
	Copier  []string            // the arguments of the container that copies the binary
	Volumes []string
}

func exitSetUpOf(spec corev1.PodSpec) exitSetUp {
	ours := func(volume string) bool { return volume == "locksidecar-bin" || volume == "locksidecar-started" }
	s := exitSetUp{Hooks: map[string][]string{}, Mounts: map[string][]string{}}
	for _, v := range spec.Volumes {
		if ours(v.Name) {
			s.Volumes = append(s.Volumes, v.Name)
		}
	}

	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		switch c.Name {
		case "locksidecar":
			s.Setting = exampleSetting(c, "RELEASE_ON_EXIT")
			s.HookDir = exampleSetting(c, "HOOK_DIR")
		case "locksidecar-bin":
			s.Copier = c.Args
			continue
		}

		if c.Lifecycle != nil && c.Lifecycle.PostStart != nil {
			s.Hooks[c.Name] = c.Lifecycle.PostStart.Exec.Command
		}
		for _, m := range c.VolumeMounts {
			if ours(m.Name) {
				s.Mounts[c.Name] = append(s.Mounts[c.Name], strings.TrimSuffix(m.MountPath+"="+m.SubPath, "="))
			}
		}
	}
	return s
}

// completeExitSetUp is the injector's for a pod with only the container app.
func completeExitSetUp() exitSetUp {
	return exitSetUp{
		Setting: "true",
		HookDir: "/.locksidecar",
		Hooks:   map[string][]string{"locksidecar": installHook, "app": injectedHook},
		Mounts:  map[string][]string{"locksidecar": {"/.locksidecar/bin"}, "app": {"/.locksidecar/bin"}},
		Volumes: []string{"locksidecar-bin"},
	}
}

// exitSetUpFor is the injector's for some of a pod's several containers.
func exitSetUpFor(containers ...string) exitSetUp {
	s := exitSetUp{
		HookDir: "/.locksidecar",
		Hooks:   map[string][]string{"locksidecar": installHook},
		Mounts:  map[string][]string{"locksidecar": {"/.locksidecar/bin", "/.locksidecar/started"}},
		Volumes: []string{"locksidecar-bin", "locksidecar-started"},
	}
	for _, name := range containers {
		s.Hooks[name] = injectedHook
		s.Mounts[name] = []string{"/.locksidecar/bin", "/.locksidecar/started=" + name}
	}
	return s
}

// noExitSetUp still makes the sidecar warn about an unbound lock.
func noExitSetUp() exitSetUp {
	s := exitSetUpOf(corev1.PodSpec{})
	s.HookDir = "/.locksidecar"
	return s
}

// ownExitSetUp is that of a manifest without the injector.
func ownExitSetUp() exitSetUp {
	return exitSetUp{
		Setting: "true",
		Hooks:   map[string][]string{"app": ownHook},
		Mounts:  map[string][]string{"app": {"/opt/locksidecar"}},
		Copier:  []string{"install", "/opt/locksidecar"},
		Volumes: []string{"locksidecar-bin"},
	}
}

func checkExitSetUp(t *testing.T, spec corev1.PodSpec, want exitSetUp) {
	t.Helper()
	if diff := cmp.Diff(want, exitSetUpOf(spec)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// mustAdmit returns the pod after its admission, which must cause no warning.
func (c *cluster) mustAdmit(t *testing.T, p *corev1.Pod) *corev1.Pod {
	t.Helper()
	result := c.create(t, p)
	if result.denied != nil || len(result.warnings) > 0 {
		t.Fatalf("denial = %v, warnings = %q; want neither", result.denied, result.warnings)
	}
	return result.pod
}

func TestReleaseOnExitChangesOnlyTheNamedContainer(t *testing.T) {
	c := installed(t, minimal())
	named := exitSetUpFor("app")
	named.Setting = "true"
	own := completeExitSetUp()
	own.Hooks["app"] = ownHook
	own.Mounts["app"] = []string{"/opt/locksidecar", "/.locksidecar/bin"}

	for text, want := range map[string]exitSetUp{
		"": completeExitSetUp(),
		"spec: {initContainers: [{name: init}], containers: [{name: helper}, {name: app, volumeMounts: [{name: a, mountPath: /opt/locksidecar}]}]}": named,
		"spec: {initContainers: [{name: init}], restartPolicy: Never}":                                                                              named,
		"spec: {containers: [{lifecycle: {" + exitHook + "}}]}":                                                                                     own,
	} {
		app := pod(t, text, releaseOnExit, "app")
		admitted := c.mustAdmit(t, app)
		checkExitSetUp(t, admitted.Spec, want)
		verify.Equal(t, "evictable volumes", admitted.Annotations["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"], "locksidecar-bin")
		for _, workload := range workloads(app) {
			c.apply(t, workload).checkWarning(t, "")
		}
	}

	admitted := c.mustAdmit(t, pod(t, "spec: {containers: [{lifecycle: {preStop: {sleep: {seconds: 1}}}}, {name: helper}]}", releaseOnExit, "app", "bin", "true"))
	named.Mounts["app"] = slices.Insert(named.Mounts["app"], 0, "/opt/locksidecar")
	named.Mounts["helper"] = []string{"/opt/locksidecar"}
	checkExitSetUp(t, admitted.Spec, named)
	verify.Equal(t, "the preStop hook is kept", admitted.Spec.Containers[0].Lifecycle.PreStop != nil, true)

	checkExitSetUp(t, c.mustAdmit(t, pod(t, "", releaseOnExit, "")).Spec, noExitSetUp())
}

// An emptyDir would block kubectl drain.
func TestReleaseOnExitWithAnImageVolume(t *testing.T) {
	spec := installed(t, minimal().with("binVolume", "image")).mustAdmit(t, pod(t, "spec: {initContainers: [{name: init}]}")).Spec
	want := exitSetUpFor("app")
	delete(want.Hooks, "locksidecar")
	want.Mounts["locksidecar"] = []string{"/.locksidecar/started"}
	checkExitSetUp(t, spec, want)
	verify.Equal(t, "an emptyDir", slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.EmptyDir != nil }), false)
}

func TestSidecarKeepsItsPreStopHook(t *testing.T) {
	spec := installed(t, minimal().with("termination.drain", true)).mustAdmit(t, pod(t, "")).Spec
	checkExitSetUp(t, spec, completeExitSetUp())
	verify.Equal(t, "the preStop hook", spec.InitContainers[0].Lifecycle.PreStop != nil, true)
}

func TestReleaseOnExitIsDeniedWhereItCannotWork(t *testing.T) {
	c := installed(t, minimal())
	const ownSidecar = "initContainers: [{name: locksidecar, image: 'registry:5000/locksidecar:dev', restartPolicy: Always}]"
	for _, tt := range []struct{ text, container, want string }{
		{"spec: {containers: [{}, {name: helper}]}", "ap", "must name one of the pod's containers (app, helper), got ap"},
		{"spec: {containers: [{}, {name: helper}]}", "app,helper", "must name one of the pod's containers"},
		{"spec: {initContainers: [{name: init}]}", "init", "must name one of the pod's containers"},
		{"", "locksidecar", "must name one of the pod's containers"},
		{"spec: {shareProcessNamespace: true}", "app", "shareProcessNamespace or hostPID"},
		{"spec: {hostPID: true}", "app", "shareProcessNamespace or hostPID"},
		{"spec: {containers: [{lifecycle: {postStart: {exec: {command: [warm-up]}}}}]}", "app", "already has one"},
		{"spec: {containers: [{lifecycle: {postStart: {httpGet: {port: 80}}}}]}", "app", "already has one"},
		{"spec: {containers: [{lifecycle: {" + exitHook + "}, volumeMounts: [{name: data, mountPath: /opt/locksidecar}]}]}", "app", "mounts another volume there"},
		{"spec: {containers: [{}, {name: helper, lifecycle: {" + exitHook + "}}]}", "app", "but app and helper do"},
		{"spec: {" + ownSidecar + ", containers: [{lifecycle: {" + exitHook + "}}, {name: helper, lifecycle: {" + exitHook + "}}]}", "", "but app and helper do"},
		{"spec: {" + ownSidecar + "}", "app", "has its own sidecar"},
		{"spec: {" + ownSidecar + ", containers: [{lifecycle: {" + exitHook + "}}]}", "app", "has its own sidecar"},
	} {
		t.Run(tt.text+" "+tt.container, func(t *testing.T) {
			app := pod(t, tt.text, releaseOnExit, tt.container)
			c.mustBeDenied(t, app, tt.want)
			c.apply(t, workloads(app)[0]).checkWarning(t, tt.want)
		})
	}

	overridden := installed(t, minimal().with("extraEnv.LOCKSIDECAR_RELEASE_ON_EXIT", "false"))
	overridden.mustBeDenied(t, pod(t, "", releaseOnExit, "app"), "extraEnv")
}

func TestReleaseOnExitIsRefusedOnANamespace(t *testing.T) {
	const want = "move it from the namespace"
	inNamespace := pod(t, "metadata: {namespace: releases-on-exit}")

	c := installed(t, minimal())
	c.apply(t, namespace(t, "{annotations: {locksidecar.io/release-on-exit: app}}")).checkWarning(t, want)
	c.mustBeDenied(t, inNamespace, want)

	unguarded := installed(t, minimal().with("guard.enabled", false))
	checkExitSetUp(t, unguarded.mustAdmit(t, inNamespace).Spec, noExitSetUp())
}

func TestReleaseOnExitWarnsOfOtherContainersWithUnboundLocks(t *testing.T) {
	c := installed(t, minimal())
	check := func(t *testing.T, pod *corev1.Pod, want string) {
		t.Helper()
		result := c.create(t, pod)
		// TestInitContainerWithUnboundLockCausesWarning covers this warning.
		result.warnings = slices.DeleteFunc(result.warnings, func(warning string) bool { return strings.Contains(warning, "for the init container other") })
		result.checkWarning(t, want)
	}

	for command, warns := range map[string]bool{
		"curl -X POST localhost:5625/locks/migration":             true,
		"url=$LOCKSIDECAR_URL; curl -X POST $url/locks/migration": true,
		"/opt/locksidecar/locksidecar lock migration":             true,
		"/opt/locksidecar/locksidecar exec migration -- migrate":  false,
		"curl -N -d bind=connection localhost:5625/locks/leader":  false,
		"curl -d renew=false localhost:5625/locks/leader":         false,
		"curl -fsSd wait=1m localhost:5625/locks/migration":       true,
		"wget --post-data= localhost:5625/locks/migration":        true,
		"curl -f localhost:5625/locks/report":                     false,
		"http_post localhost:5625/locks/migration":                true,
		"pg_isready -h postgres; curl -f localhost:5625/locks/m":  false,
		"rm /var/locks/app": false,
	} {
		t.Run(command, func(t *testing.T) {
			want := ""
			if warns {
				want = "including those of other"
			}

			other := "{name: other, command: [sh, -c], args: ['" + command + "']}"
			app := "{name: app, command: [curl, -XPOST, 'localhost:5625/locks/report']}"
			for _, text := range []string{"spec: {containers: [" + app + ", " + other + "]}", "spec: {containers: [" + app + "], initContainers: [" + other + "]}"} {
				check(t, pod(t, text, releaseOnExit, "app"), want)
				check(t, pod(t, text), "")
			}
		})
	}
}

// documentedLines returns the YAML blocks in one section of the manual's page.
func documentedLines(t *testing.T, heading string) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/deploy/release-on-exit.md")
	verify.NoError(t, err)

	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, match := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, match[1])
	}
	if len(blocks) == 0 {
		t.Fatalf("the page has no YAML under %q", heading)
	}
	return blocks
}

// withLines merges YAML into a value, as a reader would. Lists are merged by name.
func withLines[T any](t *testing.T, value T, lines string) (result T) {
	t.Helper()
	original, err := yaml.Marshal(value)
	verify.NoError(t, err)
	original, err = yaml.YAMLToJSON(original)
	verify.NoError(t, err)
	patch, err := yaml.YAMLToJSON([]byte(lines))
	verify.NoError(t, err)

	merged, err := strategicpatch.StrategicMergePatch(original, patch, value)
	verify.NoError(t, err)
	verify.NoError(t, yaml.UnmarshalStrict(merged, &result))
	return result
}

// The manual's lines for each method without the injector give the same result.
func TestDocumentedLinesAddReleaseOnExit(t *testing.T) {
	lines := documentedLines(t, "Without the injector")
	c := installed(t, minimal())
	check := func(t *testing.T, spec corev1.PodSpec) {
		t.Helper()
		checkExitSetUp(t, spec, ownExitSetUp())
		verify.Equal(t, "the first init container", spec.InitContainers[0].Name, "locksidecar")
		verify.Equal(t, "init containers", len(spec.InitContainers), 2)
		verify.Equal(t, "containers", len(spec.Containers), 1)

		labelled := pod(t, "")
		labelled.Spec = spec
		checkExitSetUp(t, c.mustAdmit(t, labelled).Spec, ownExitSetUp())
	}

	t.Run("plain manifest", func(t *testing.T) {
		text, err := os.ReadFile("../../examples/kubernetes/without-chart.yaml")
		verify.NoError(t, err)
		spec := ofType[*appsv1.Deployment](decode(t, string(text)))[0].Spec.Template.Spec
		check(t, withLines(t, spec, lines[0]))
	})

	t.Run("Kustomize", func(t *testing.T) {
		deployment := workloads(pod(t, ""))[0].(*appsv1.Deployment)
		deployment.Name = "shop"
		deployment.Namespace = ""
		spec, err := yaml.YAMLToJSON([]byte(lines[0]))
		verify.NoError(t, err)
		patch := "{apiVersion: apps/v1, kind: Deployment, metadata: {name: shop}, spec: {template: {spec: " + string(spec) + "}}}"
		built := kustomize(t, map[string]string{
			"kustomization.yaml": "resources: [app.yaml]\ncomponents: [locksidecar]\npatches: [{path: patch.yaml}]",
			"patch.yaml":         "---\n" + patch,
			"app.yaml":           manifest(t, deployment, true, true),
		})
		check(t, templateOf(built[0]).Spec)
	})

	t.Run("library chart", func(t *testing.T) {
		var v values
		verify.NoError(t, yaml.Unmarshal([]byte(lines[1]), &v))
		spec := install(t, "testdata/app", v)[0].(*corev1.Pod).Spec
		spec.Containers[0].Lifecycle = withLines(t, corev1.PodSpec{}, lines[0]).Containers[0].Lifecycle
		check(t, spec)
	})
}

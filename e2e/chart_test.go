package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// injectLabel requests sidecar injection.
var injectLabel = map[string]string{"locksidecar.io/inject": "true"}

// helm runs the Helm that e2e/go.mod pins.
type helm struct {
	*scenario
	program, kubeconfig string
}

func newHelm(s *scenario) helm {
	s.Helper()
	dir := s.buildTools(map[string]string{"helm": "helm.sh/helm/v4/cmd/helm", "kubectl": "./kubectl"})
	return helm{s, filepath.Join(dir, "helm"), filepath.Join(dir, "kubeconfig")}
}

func (h helm) run(args ...string) string {
	h.Helper()
	out, err := h.try(h.program, args...)
	if err != nil {
		h.Fatalf("helm %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// installUntilCleanup installs a release, and uninstalls it when the test ends.
func (h helm) installUntilCleanup(release, chart string, values []string) {
	h.Helper()
	h.run(append([]string{"install", release, chart}, values...)...)
	h.Cleanup(func() {
		uninstall := exec.Command(h.program, "uninstall", release, "--kubeconfig", h.kubeconfig, "--namespace", h.namespace)
		if out, err := uninstall.CombinedOutput(); err != nil {
			h.Errorf("helm uninstall: %v\n%s", err, out)
		}
	})
}

// kubectl runs kubectl, which must succeed, and returns its output and warnings.
func (h helm) kubectl(args ...string) string {
	h.Helper()
	out, err := h.try(h.kubectlProgram(), args...)
	if err != nil {
		h.Fatalf("kubectl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// testLogs returns the logs of a release's failed test, with the flags that the manual gives.
func (h helm) testLogs(release string) string {
	h.Helper()
	return h.kubectl("logs", "-l", "app.kubernetes.io/instance="+release, "--all-containers", "--prefix", "--ignore-errors")
}

func (h helm) kubectlProgram() string { return filepath.Join(filepath.Dir(h.program), "kubectl") }

// forSubtest returns a copy of h that reports to t.
func (h helm) forSubtest(t *testing.T) helm {
	h.scenario = h.scenario.forSubtest(t)
	return h
}

// try runs helm or kubectl in the scenario's namespace.
func (h helm) try(program string, args ...string) (string, error) {
	out, err := exec.CommandContext(h.ctx(), program, append(args, "--kubeconfig", h.kubeconfig, "--namespace", h.namespace)...).CombinedOutput()
	return string(out), err
}

// values returns --set flags that limit the release to the scenario's namespace.
func (h helm) values(overrides ...string) []string {
	repository, tag, _ := strings.Cut(h.images.sidecar, ":")
	values := append([]string{
		"locks.keyPrefix=" + h.prefix(),
		"image.repository=" + repository, "image.tag=" + tag, "image.pullPolicy=Never",
		"injector.namespaceSelector.matchExpressions[0].key=kubernetes.io/metadata.name",
		"injector.namespaceSelector.matchExpressions[0].operator=In",
		"injector.namespaceSelector.matchExpressions[0].values={" + h.namespace + "}",
	}, overrides...)
	if h.redis != "" {
		values = append(values, "redis.addresses={"+h.redis+"}")
	}

	var args []string
	for _, v := range values {
		args = append(args, "--set", v)
	}
	return args
}

// Scenario 12: install, test, upgrade, roll back and uninstall the chart.
func TestChartLifecycle(t *testing.T) {
	s := newScenario(t, "s12-chart")
	h := newHelm(s)
	newPod := func(name string, labels map[string]string) *corev1.Pod {
		return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}, Spec: s.idlePodSpec()}
	}

	create := func(pod *corev1.Pod) *corev1.Pod {
		t.Helper()
		created, err := s.client.CoreV1().Pods(s.namespace).Create(s.ctx(), pod, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.awaitReady(s.ctx(), s.namespace, pod.Name, time.Minute); err != nil {
			t.Fatal(err)
		}
		return created
	}

	create(newPod("before", injectLabel))

	h.run(append([]string{"install", "locks", "../charts/locksidecar"}, h.values()...)...)
	s.awaitInjection("30s")
	s.enforceRestricted()
	first := create(newPod("first", injectLabel))
	if first.Spec.InitContainers[0].Name != sidecarName {
		t.Fatalf("init containers = %+v, want the sidecar first", first.Spec.InitContainers)
	}

	t.Logf("helm test:\n%s", h.run("test", "locks", "--timeout", "2m"))

	h.run(append([]string{"upgrade", "locks", "../charts/locksidecar"}, h.values("locks.ttl=10s")...)...)
	s.awaitInjection("10s")
	h.run("rollback", "locks", "1")
	s.awaitInjection("30s")
	h.run("uninstall", "locks", "--wait")
	s.awaitInjection("")

	for _, name := range []string{"before", "first"} {
		pod := s.pod(name)
		for _, status := range append(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses...) {
			if status.RestartCount != 0 || status.State.Running == nil {
				t.Errorf("container %s of pod %s: status = %+v, want running without restarts", status.Name, name, status)
			}
		}
		if !reflect.DeepEqual(pod.Spec.InitContainers, map[string][]corev1.Container{"before": nil, "first": first.Spec.InitContainers}[name]) {
			t.Errorf("init containers of pod %s = %+v, want them unchanged", name, pod.Spec.InitContainers)
		}
	}
}

// These interactions need a real cluster: node drains, per-namespace prefixes,
// store changes, missing Secrets and resource quotas.
func TestChartClusterIntegration(t *testing.T) {
	skipIfShort(t)
	s := newScenario(t, "rules")
	h := newHelm(s)
	upgrade := func(overrides ...string) string {
		t.Helper()
		return h.run(append([]string{"upgrade", "--install", "locks", "../charts/locksidecar"}, h.values(overrides...)...)...)
	}

	upgrade("locks.keyPrefix=lock:$(POD_NAMESPACE):", "binVolume=image", "securityContext.runAsUser=null", "securityContext.runAsGroup=null")
	defer h.run("uninstall", "locks", "--wait")
	s.awaitInjection("30s")
	labels := map[string]string{"app": "app", "locksidecar.io/inject": "true"}
	app := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "app"}, Spec: appsv1.DeploymentSpec{
		Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "app"}},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: s.idlePodSpec()}}}
	app.Spec.Template.Annotations = map[string]string{"locksidecar.io/bin": "true"}
	app.Spec.Template.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: new(int64(1000680000))} // as OpenShift assigns it

	s.enforceRestricted()
	if _, err := s.client.AppsV1().Deployments(s.namespace).Create(s.ctx(), app, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	var pod corev1.Pod
	s.eventually(time.Minute, "the pod is ready", func() (bool, string) {
		pods, err := s.client.CoreV1().Pods(s.namespace).List(s.ctx(), metav1.ListOptions{LabelSelector: "app=app"})
		if err != nil || len(pods.Items) != 1 {
			return false, asJSON(pods)
		}
		pod = pods.Items[0]
		return s.awaitReady(s.ctx(), s.namespace, pod.Name, time.Second) == nil, asJSON(pod.Status)
	})

	t.Run("drain", func(t *testing.T) {
		h.forSubtest(t).kubectl("drain", pod.Spec.NodeName, "--ignore-daemonsets", "--pod-selector=app=app", "--dry-run=server")
	})

	t.Run("per-namespace prefix", func(t *testing.T) {
		log, err := s.client.CoreV1().Pods(s.namespace).GetLogs(pod.Name, &corev1.PodLogOptions{Container: sidecarName}).DoRaw(s.ctx())
		if err != nil || !strings.Contains(string(log), `"prefix":"lock:`+s.namespace+`:"`) {
			t.Errorf("got error %v and log\n%s\nwant the prefix lock:%s:", err, log, s.namespace)
		}
	})

	t.Run("image volume", func(t *testing.T) {
		if _, err := s.execute(s.ctx(), s.namespace, pod.Name, "app", "/opt/locksidecar/locksidecar", "exec", "key", "--", "date"); err != nil {
			t.Error(err)
		}
	})

	t.Run("assigned user", func(t *testing.T) {
		user := containerStatus(s.forSubtest(t).pod(pod.Name), sidecarName).User
		if user == nil || user.Linux.UID != 1000680000 {
			t.Errorf("the sidecar's user = %s, want the pod's", asJSON(user))
		}
	})

	t.Run("pod-level resources", func(t *testing.T) {
		limits := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("500m"), corev1.ResourceMemory: resource.MustParse("512Mi")}
		for _, annotations := range []map[string]string{nil, {"locksidecar.io/cpu-limit": "100m"}} {
			limited := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: labels, Annotations: annotations}, Spec: s.idlePodSpec()}
			limited.Spec.Resources = &corev1.ResourceRequirements{Limits: limits}
			got, err := s.dryRun(limited)
			if err != nil {
				t.Fatal(err)
			}
			if got.Status.QOSClass != corev1.PodQOSGuaranteed {
				t.Errorf("annotations %v: class = %s with %s, want Guaranteed", annotations, got.Status.QOSClass, asJSON(got.Spec.Resources))
			}
		}
	})

	t.Run("pod-level resources with a LimitRange", func(t *testing.T) {
		limits := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("200m"), corev1.ResourceMemory: resource.MustParse("256Mi")}
		defaults := &corev1.LimitRange{ObjectMeta: metav1.ObjectMeta{Name: "defaults"}, Spec: corev1.LimitRangeSpec{
			Limits: []corev1.LimitRangeItem{{Type: corev1.LimitTypeContainer, Default: limits}}}}
		if _, err := s.client.CoreV1().LimitRanges(s.namespace).Create(s.ctx(), defaults, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		defer h.forSubtest(t).kubectl("delete", "limitrange", "defaults")

		limited := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: s.idlePodSpec()}
		limited.Spec.Resources = &corev1.ResourceRequirements{Limits: limits}
		s.forSubtest(t).eventually(30*time.Second, "a pod gets the defaults and stays Guaranteed", func() (bool, string) {
			got, err := s.dryRun(limited)
			if err != nil {
				return false, err.Error()
			}
			return len(got.Spec.Containers[0].Resources.Limits) > 0 && got.Status.QOSClass == corev1.PodQOSGuaranteed, asJSON(got)
		})
	})

	t.Run("namespace annotation", func(t *testing.T) {
		out := h.forSubtest(t).kubectl("annotate", "namespace", s.namespace, "locksidecar.io/key-prefix=moved:", "--dry-run=server")
		if !strings.Contains(out, "Warning:") || !strings.Contains(out, "locksidecar.io/key-prefix") {
			t.Errorf("got %q, want a warning about the move", out)
		}
	})

	t.Run("store change", func(t *testing.T) {
		if notes := upgrade("locks.keyPrefix=moved:"); !regexp.MustCompile(`WARNING:.* default `).MatchString(notes) {
			t.Errorf("got notes\n%s\nwant a warning about the changed store", notes)
		}
	})

	t.Run("helm test outside the selected namespaces", func(t *testing.T) {
		upgrade("injector.namespaceSelector.matchLabels.locks=wanted")
		s.forSubtest(t).eventually(30*time.Second, "the policy no longer selects the namespace", func() (bool, string) {
			_, err := s.dryRun(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: injectLabel}, Spec: s.idlePodSpec()})
			return err != nil && strings.Contains(err.Error(), "injector.enabled"), fmt.Sprint(err)
		})
		h.forSubtest(t).run("test", "locks", "--timeout", "2m")
	})

	t.Run("no Secret", func(t *testing.T) {
		upgrade("redis.existingSecret=missing")
		start := time.Now()
		_, err := h.try(h.program, "test", "locks")
		out := h.forSubtest(t).testLogs("locks")
		if err == nil || !strings.Contains(out, "LOCKSIDECAR_REDIS_PASSWORD_FILE") || time.Since(start) > time.Minute {
			t.Errorf("helm test returned %v after %s, want it to fail within 1m and name the password file setting:\n%s", err, time.Since(start), out)
		}
		upgrade()
	})

	t.Run("a quota", func(t *testing.T) {
		quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Name: "cpu"}, Spec: corev1.ResourceQuotaSpec{
			Hard: corev1.ResourceList{corev1.ResourceLimitsCPU: resource.MustParse("4")}}}
		if _, err := s.client.CoreV1().ResourceQuotas(s.namespace).Create(s.ctx(), quota, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}

		limited := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: s.idlePodSpec()}
		limited.Spec.Containers[0].Resources.Limits = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("100m")}
		s.eventually(time.Minute, "the quota refuses the sidecar", func() (bool, string) {
			_, err := s.dryRun(limited)
			return err != nil && strings.Contains(err.Error(), "must specify limits.cpu for: "+sidecarName), fmt.Sprint(err)
		})

		limited.Annotations = map[string]string{"locksidecar.io/cpu-limit": "100m"}
		if _, err := s.dryRun(limited); err != nil {
			t.Error(err)
		}
	})
}

// GitOps tools apply the output of helm template repeatedly.
func TestChartAsManifests(t *testing.T) {
	skipIfShort(t)
	h := newHelm(newScenario(t, "manifests"))
	dir := t.TempDir()
	apply := func(overrides ...string) string {
		t.Helper()
		h.run(append([]string{"template", "locks", "../charts/locksidecar", "--kube-version=1.36.0", "--output-dir", dir}, h.values(overrides...)...)...)
		return h.kubectl("apply", "--recursive", "--filename", dir)
	}

	apply()
	defer h.kubectl("delete", "--recursive", "--filename", dir)
	for line := range strings.Lines(apply()) {
		if !strings.HasSuffix(line, " unchanged\n") {
			t.Errorf("second apply: got %q, want unchanged", line)
		}
	}

	apply("locks.ttl=10s")
	h.awaitInjection("10s")
}

// enforceRestricted enforces the restricted Pod Security Standard in the namespace.
func (s *scenario) enforceRestricted() {
	s.Helper()
	namespace, err := s.client.CoreV1().Namespaces().Get(s.ctx(), s.namespace, metav1.GetOptions{})
	if err == nil {
		namespace.Labels["pod-security.kubernetes.io/enforce"] = "restricted"
		_, err = s.client.CoreV1().Namespaces().Update(s.ctx(), namespace, metav1.UpdateOptions{})
	}
	if err != nil {
		s.Fatal(err)
	}
}

// idlePodSpec returns a pod that only sleeps. It has no sidecar, and no hostPath
// volume, which the restricted standard forbids.
func (s *scenario) idlePodSpec() corev1.PodSpec {
	app := s.script("sleep 100000")
	app.VolumeMounts = nil
	spec := s.podSpec(10*time.Second, app)
	spec.InitContainers = nil
	spec.Volumes = nil
	return spec
}

// dryRun returns the pod as the API server would admit it.
func (s *scenario) dryRun(pod *corev1.Pod) (*corev1.Pod, error) {
	pod = pod.DeepCopy()
	pod.Name = "dry-run"
	return s.client.CoreV1().Pods(s.namespace).Create(s.ctx(), pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
}

// awaitInjection waits until new pods get a sidecar with the given default TTL,
// or no sidecar if wantTTL is empty. Policy changes take effect asynchronously.
func (s *scenario) awaitInjection(wantTTL string) {
	s.Helper()
	s.eventually(30*time.Second, "new pods get a sidecar with the TTL "+wantTTL, func() (bool, string) {
		pod, err := s.dryRun(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Labels: injectLabel}, Spec: s.idlePodSpec()})
		if err != nil {
			return false, err.Error()
		}
		if len(pod.Spec.InitContainers) == 0 {
			return wantTTL == "", "no sidecar"
		}

		for _, env := range pod.Spec.InitContainers[0].Env {
			if env.Name == "LOCKSIDECAR_DEFAULT_TTL" {
				return env.Value == wantTTL, "TTL is " + env.Value
			}
		}
		return false, "LOCKSIDECAR_DEFAULT_TTL is not set"
	})
}

func asJSON(v any) string {
	text, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err.Error()
	}
	return string(text)
}

package charttest

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"
)

// libraryPod renders a pod that gets its sidecar from the library chart.
func libraryPod(t *testing.T, v values) *corev1.Pod {
	t.Helper()
	lib := values{}
	for key, value := range v {
		if !slices.Contains(strings.Fields("commonLabels imagePullSecrets injector guard stores metrics"), key) {
			lib.with("locksidecar."+key, value)
		}
	}
	if ownStoreValues(v) != nil {
		lib.with("locksidecar.redis.addresses", []any{}) // the test chart's default would conflict
	}
	return install(t, "testdata/app", lib)[0].(*corev1.Pod)
}

// ownStoreValues returns store.etcd or store.zookeeper, or nil.
func ownStoreValues(v values) map[string]any {
	store, _ := v["store"].(map[string]any)
	for _, name := range []string{"etcd", "zookeeper"} {
		if own, ok := store[name].(map[string]any); ok {
			return own
		}
	}
	return nil
}

// withSidecar returns the expected result of injection. Unlike the library chart's sidecar, the injected
// one knows where a hook would be, and copies the binary itself.
func withSidecar(t *testing.T, pod *corev1.Pod, v values) *corev1.Pod {
	t.Helper()
	pod = withLibrarySidecar(t, pod, v)
	sidecar := &pod.Spec.InitContainers[0]
	position := slices.IndexFunc(sidecar.Env, func(e corev1.EnvVar) bool { return e.Name == "LOCKSIDECAR_SHUTDOWN_MODE" })
	sidecar.Env = slices.Insert(sidecar.Env, position, corev1.EnvVar{Name: "LOCKSIDECAR_HOOK_DIR", Value: "/.locksidecar"})

	if len(pod.Spec.InitContainers) > 1 && pod.Spec.InitContainers[1].Name == "locksidecar-bin" {
		sidecar.VolumeMounts = append(sidecar.VolumeMounts, corev1.VolumeMount{Name: "locksidecar-bin", MountPath: "/.locksidecar/bin"})
		sidecar.Lifecycle = &corev1.Lifecycle{PostStart: &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: installHook}}}
		pod.Spec.InitContainers = slices.Delete(pod.Spec.InitContainers, 1, 2)
	}
	return pod
}

func withLibrarySidecar(t *testing.T, pod *corev1.Pod, v values) *corev1.Pod {
	t.Helper()
	pod = pod.DeepCopy()
	lib := libraryPod(t, v).Spec
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i, c := range containers {
			if !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == "LOCKSIDECAR_URL" }) {
				containers[i].Env = slices.Concat(lib.Containers[0].Env, c.Env)
			}
			if !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == "/opt/locksidecar" }) {
				containers[i].VolumeMounts = slices.Concat(c.VolumeMounts, lib.Containers[0].VolumeMounts)
			}
		}
	}

	pod.Spec.InitContainers = slices.Concat(lib.InitContainers, pod.Spec.InitContainers)
	pod.Spec.Volumes = append(pod.Spec.Volumes, lib.Volumes...)
	secrets, _ := v["imagePullSecrets"].([]any)
	for _, secret := range secrets {
		if named := (corev1.LocalObjectReference{Name: secret.(map[string]any)["name"].(string)}); !slices.Contains(pod.Spec.ImagePullSecrets, named) {
			pod.Spec.ImagePullSecrets = append(pod.Spec.ImagePullSecrets, named)
		}
	}
	return pod
}

// Injection adds the same sidecar as the library chart and changes nothing else.
func TestInjectsSidecar(t *testing.T) {
	var full corev1.Pod
	readYAML(t, "testdata/pod.yaml", &full)
	for name, v := range ciValues(t) {
		c := installed(t, v.with("injector.enabled", true))
		for _, app := range []*corev1.Pod{pod(t, ""), &full} {
			t.Run(name+" "+app.Name, func(t *testing.T) {
				want := withSidecar(t, app, v)
				c.checkMutation(t, app, want)
				want.Spec.Containers = nil
				want.Spec.InitContainers = want.Spec.InitContainers[:1]
				mustBeRestricted(t, want)
			})
		}
	}
}

// mustBeRestricted checks the pod against the restricted Pod Security Standard.
func mustBeRestricted(t *testing.T, pod *corev1.Pod) {
	t.Helper()
	evaluator, err := policy.NewEvaluator(policy.DefaultChecks(), nil)
	if err != nil {
		t.Fatal(err)
	}
	restricted := api.LevelVersion{Level: api.LevelRestricted, Version: api.LatestVersion()}
	if result := policy.AggregateCheckResults(evaluator.EvaluatePod(restricted, &pod.ObjectMeta, &pod.Spec)); !result.Allowed {
		t.Errorf("pod violates the restricted standard: %s: %s", result.ForbiddenReason(), result.ForbiddenDetail())
	}
}

func TestSkipsUnlabelledPodsAndExistingSidecars(t *testing.T) {
	c := installed(t, minimal())
	for _, text := range []string{
		"metadata: {labels: {app: app}}",
		"metadata: {labels: {locksidecar.io/inject: 'false'}}",
		"spec: {containers: [{}, {name: locksidecar, image: mine}]}",
		"spec: {initContainers: [{name: locksidecar, image: mine, restartPolicy: Always}]}",
	} {
		t.Run(text, func(t *testing.T) { c.checkMutation(t, pod(t, text), pod(t, text)) })
	}
}

// An annotation has the same effect on one pod as the corresponding chart value.
func TestAnnotationsOverrideValues(t *testing.T) {
	longGrace := func() values { return minimal().with("termination.mode", "release").with("termination.grace", "20s") }
	c := installed(t, longGrace())
	for _, tt := range []struct {
		annotation, value string
		equivalent        values
	}{
		{"ttl", "5s", longGrace().with("locks.ttl", "5s")},
		{"max-hold", "1h30m", longGrace().with("locks.maxHold", "1h30m")},
		{"key-prefix", "", longGrace().with("locks.keyPrefix", "")},
		{"shutdown-mode", "drop", minimal().with("termination.mode", "drop")},
		{"log-level", "debug", longGrace().with("admin.logLevel", "debug")},
		{"admin-port", "5627", longGrace().with("admin.port", 5627)},
		{"redis-secret", "login", longGrace().with("redis.existingSecret", "login")},
		{"redis-tls-secret", "certs", longGrace().with("redis.tls.existingSecret", "certs")},
		{"resources-profile", "guaranteed", longGrace().with("resources.profile", "guaranteed")},
		{"cpu-limit", "1", longGrace().with("resources.burstable.limits.cpu", "1")},
		{"cpu-request", "50m", longGrace().with("resources.burstable.requests.cpu", "50m")},
		{"memory-limit", "1Gi", longGrace().with("resources.burstable.limits.memory", "1Gi")},
		{"memory-request", "32Mi", longGrace().with("resources.burstable.requests.memory", "32Mi")},
		{"bin", "false", longGrace()},
	} {
		t.Run(tt.annotation, func(t *testing.T) {
			app := pod(t, "", tt.annotation, tt.value)
			c.checkMutation(t, app, withSidecar(t, app, tt.equivalent))
		})
	}
}

// The namespace has the annotation locksidecar.io/bin. The binary's volume must
// not stop the cluster autoscaler from removing the node.
func TestInjectsBinary(t *testing.T) {
	c := installed(t, minimal())
	for _, text := range []string{
		"",
		"spec: {containers: [{volumeMounts: [{name: scratch, mountPath: /scratch}]}], volumes: [{name: scratch}]}",
		"metadata: {annotations: {a: b}}",
		"spec: {initContainers: [{name: migrate}]}",
		"spec: {initContainers: [{name: migrate, volumeMounts: [{name: locksidecar-bin, mountPath: /opt/locksidecar}]}]}",
	} {
		app := pod(t, text)
		app.Namespace = "without-curl"
		want := withSidecar(t, app, minimal().with("bin", true))
		if want.Annotations == nil {
			want.Annotations = map[string]string{}
		}
		want.Annotations["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"] = "locksidecar-bin"
		c.checkMutation(t, app, want)
	}
}

func TestBinaryVolumeJoinsSafeToEvictList(t *testing.T) {
	c := installed(t, minimal())
	const name = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
	for before, want := range map[string]string{
		"":                      "locksidecar-bin",
		"cache,tmp":             "cache,tmp,locksidecar-bin",
		"cache,locksidecar-bin": "cache,locksidecar-bin",
	} {
		app := pod(t, "", "bin", "true")
		app.Annotations[name] = before
		if got := c.create(t, app).pod.Annotations[name]; got != want {
			t.Errorf("the list %q became %q, want %q", before, got, want)
		}
	}
}

func TestBinaryAsImageVolume(t *testing.T) {
	c := installed(t, minimal().with("binVolume", "image"))
	c.checkMutation(t, pod(t, ""), withSidecar(t, pod(t, ""), minimal()))

	app := pod(t, "", "bin", "true")
	want := withSidecar(t, app, minimal().with("binVolume", "image").with("bin", true))
	c.checkMutation(t, app, want)

	image := want.Spec.Volumes[0].Image
	if len(want.Spec.InitContainers) != 1 || image == nil || image.Reference != want.Spec.InitContainers[0].Image {
		t.Errorf("pod spec = %+v, want no copy container, and the sidecar's image as a volume", want.Spec)
	}
}

func TestSecurityContext(t *testing.T) {
	for name, tt := range map[string]struct {
		v           values
		user, group *int64
	}{
		"default":      {minimal(), new(int64(65532)), new(int64(65532))},
		"another user": {minimal().with("securityContext.runAsUser", 1000680000.0), new(int64(1000680000)), new(int64(65532))},
		"empty":        {minimal().with("securityContext.runAsUser", "").with("securityContext.runAsGroup", ""), nil, nil},
		"null":         {minimal().with("securityContext.runAsUser", nil).with("securityContext.runAsGroup", nil), nil, nil},
	} {
		t.Run(name, func(t *testing.T) {
			objects := install(t, chartDir, tt.v)
			containers := slices.Concat(
				newCluster(t, objects).create(t, pod(t, "", "bin", "true")).pod.Spec.InitContainers,
				ofType[*corev1.Pod](objects)[0].Spec.Containers,
				libraryPod(t, tt.v).Spec.InitContainers)

			mustBeRestricted(t, &corev1.Pod{Spec: corev1.PodSpec{Containers: containers}})
			for _, c := range containers {
				got := []*int64{c.SecurityContext.RunAsUser, c.SecurityContext.RunAsGroup}
				if diff := cmp.Diff([]*int64{tt.user, tt.group}, got); diff != "" {
					t.Errorf("user and group of %s (-want +got):\n%s", c.Name, diff)
				}
			}
		})
	}
}

// After admission, the API server derives missing pod-level requests from the
// containers' requests, or from the pod's limits if there are none.
func TestPreservesPodLevelResources(t *testing.T) {
	c := installed(t, minimal())
	const (
		limits     = "spec: {resources: {limits: {cpu: 500m, memory: 512Mi}}}"
		guaranteed = "spec: {resources: {limits: {cpu: 500m, memory: 512Mi}, requests: {cpu: 500m, memory: 512Mi}}}"
		requests   = "spec: {resources: {requests: {cpu: 5m}}}"
		mixed      = "spec: {resources: {limits: {cpu: 500m}}, containers: [{resources: {requests: {cpu: 50m}}}]}"
	)

	for before, after := range map[string]string{limits: guaranteed, guaranteed: guaranteed, requests: requests, mixed: mixed} {
		want := withSidecar(t, pod(t, after), minimal())
		// A LimitRange would replace a missing request with its default, for which the pod may have no room.
		zero := corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("0")}
		if after == guaranteed {
			zero[corev1.ResourceMemory] = resource.MustParse("0")
		}
		want.Spec.InitContainers[0].Resources = corev1.ResourceRequirements{Requests: zero}
		c.checkMutation(t, pod(t, before), want)
		c.create(t, pod(t, before)).checkWarning(t, "")
	}

	// An annotation still gives the sidecar its own resources.
	want := withSidecar(t, pod(t, guaranteed, "resources-profile", "burstable"), minimal())
	c.checkMutation(t, pod(t, limits, "resources-profile", "burstable"), want)
}

// The library chart cannot see the pod's resources.
func TestWarnsAboutLostPodLevelRequests(t *testing.T) {
	c := installed(t, minimal())
	const limits = "limits: {cpu: 500m, memory: 512Mi}"
	for spec, want := range map[string]string{
		"resources: {" + limits + "}": "requests for cpu and memory, which would have defaulted to its limits; set resources.requests",
		"resources: {" + limits + "}, containers: [{resources: {requests: {cpu: 50m}}}]": "requests for memory,",
		"resources: {" + limits + ", requests: {cpu: 500m, memory: 512Mi}}":              "",
	} {
		app := withSidecar(t, pod(t, "spec: {"+spec+"}"), minimal())
		t.Run(spec, func(t *testing.T) { c.apply(t, workloads(app)[0]).checkWarning(t, want) })
	}
}

func TestPreservesGuaranteedQoS(t *testing.T) {
	c := installed(t, minimal())
	const limits = "{cpu: '1', memory: 1Gi}"
	for _, tt := range []struct {
		app     *corev1.Pod
		profile string
	}{
		{pod(t, "spec: {containers: [{resources: {limits: "+limits+"}}]}"), "guaranteed"},
		{pod(t, "spec: {containers: [{resources: {limits: "+limits+"}}]}", "resources-profile", "burstable"), "burstable"},
		{pod(t, "spec: {containers: [{resources: {limits: "+limits+", requests: {cpu: 10m}}}]}"), "burstable"},
		{pod(t, "spec: {containers: [{resources: {limits: "+limits+"}}, {name: helper, image: 'helper:1'}]}"), "burstable"},
	} {
		c.checkMutation(t, tt.app, withSidecar(t, tt.app, minimal().with("resources.profile", tt.profile)))
	}
}

// Without NO_PROXY, curl would send requests for localhost to the proxy.
func TestAddsNoProxy(t *testing.T) {
	c := installed(t, minimal())
	for text, want := range map[string]string{
		"{name: http_proxy, value: 'http://proxy:3128'}":                                  "localhost,127.0.0.1",
		"{name: http_proxy, value: 'http://proxy:3128'}, {name: NO_PROXY, value: '.svc'}": ".svc",
		"{name: MODE, value: fast}":                                                       "",
	} {
		if got := env(c.create(t, pod(t, "spec: {containers: [{env: ["+text+"]}]}")).pod.Spec.Containers[0])["NO_PROXY"]; got != want {
			t.Errorf("%s: NO_PROXY is %q, want %q", text, got, want)
		}
	}
}

// env returns a container's literal environment variables, without the LOCKSIDECAR_ prefix.
func env(c corev1.Container) map[string]string {
	vars := map[string]string{}
	for _, e := range c.Env {
		vars[strings.TrimPrefix(e.Name, "LOCKSIDECAR_")] = e.Value
	}
	return vars
}

func TestCustomAPIPort(t *testing.T) {
	lib := libraryPod(t, minimal().with("api.port", 15625)).Spec
	url := env(lib.Containers[0])["URL"]
	listen := env(lib.InitContainers[0])["LISTEN"]
	if url != "http://127.0.0.1:15625" || listen != "127.0.0.1:15625,[::1]:15625" {
		t.Errorf("LOCKSIDECAR_URL = %s, LOCKSIDECAR_LISTEN = %s; want loopback port 15625 in both", url, listen)
	}
}

func TestLibraryChartClassicSidecar(t *testing.T) {
	pod := libraryPod(t, minimal().with("form", "classic"))
	classic := pod.Spec.Containers[1]
	if vars := env(classic); classic.RestartPolicy != nil || len(pod.Spec.InitContainers) > 0 || vars["SHUTDOWN_MODE"] != "release" || vars["SHUTDOWN_GRACE"] != "25s" {
		t.Errorf("pod spec = %+v, want a regular container with shutdown mode release and a grace of 25s", pod.Spec)
	}
}

package charttest

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// withoutExitHook opts a pod out of the default release-on-exit.
func withoutExitHook(p *corev1.Pod) *corev1.Pod {
	p = p.DeepCopy()
	if p.Annotations == nil {
		p.Annotations = map[string]string{}
	}
	p.Annotations["locksidecar.io/"+releaseOnExit] = ""
	return p
}

// checkSameAdmission compares the pod's spec with that of the same pod with the annotation.
func (c *cluster) checkSameAdmission(t *testing.T, p *corev1.Pod, annotation string) {
	t.Helper()
	annotated := withoutExitHook(p)
	annotated.Annotations["locksidecar.io/"+releaseOnExit] = annotation

	got, want := c.mustAdmit(t, p), c.mustAdmit(t, annotated)
	if diff := cmp.Diff(want.Spec, got.Spec); diff != "" {
		t.Errorf("(-with the annotation %q +without it):\n%s", annotation, diff)
	}
	for _, workload := range workloads(p) {
		c.apply(t, workload).checkWarning(t, "")
	}
}

func TestOneContainerReleasesOnExitByDefault(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	for _, text := range []string{
		"",
		"spec: {restartPolicy: Never}",
		"spec: {runtimeClassName: gvisor, shareProcessNamespace: false, securityContext: {runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}}",
		"spec: {containers: [{lifecycle: {preStop: {sleep: {seconds: 1}}}, securityContext: {readOnlyRootFilesystem: true}}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /opt, readOnly: true}, {name: a, mountPath: /opt/locksidecar}]}]}",
		"spec: {containers: [{env: [{name: GODEBUG, value: tlskyber=0}, {name: GOMEMLIMIT, value: 512Mi}]}]}",
		"spec: {containers: [{env: [{name: LOCKSIDECAR_URL, value: 'http://localhost:5625/'}]}]}",
		"spec: {containers: [{resources: {limits: {memory: 1Gi, ephemeral-storage: 256Mi}}}]}",
		"spec: {resources: {limits: {cpu: 1, memory: 1Gi}}}",
	} {
		t.Run(text, func(t *testing.T) {
			checkExitSetUp(t, c.mustAdmit(t, pod(t, text)).Spec, completeExitSetUp())
			c.checkSameAdmission(t, pod(t, text), "app")
		})
	}

	c.checkSameAdmission(t, pod(t, "", "bin", "true"), "app")
	c.checkSameAdmission(t, pod(t, "spec: {containers: [{lifecycle: {"+exitHook+"}}]}"), "app")

	admitted := c.mustAdmit(t, pod(t, ""))
	verify.Equal(t, "evictable volumes", admitted.Annotations["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"], "locksidecar-bin")
	verify.Equal(t, "the volume is an emptyDir", admitted.Spec.Volumes[0].EmptyDir != nil, true)
}

func TestEachContainerThatCanTakeTheHookGetsIt(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal().with("guard.advice", []any{"Deny"}))
	for text, containers := range map[string][]string{
		"containers: [{}, {name: helper}]":                                                                                             {"app", "helper"},
		"containers: [{}, {name: helper}], restartPolicy: Never":                                                                       {"app", "helper"},
		"initContainers: [{name: init}]":                                                                                               {"app"},
		"initContainers: [{name: init}], restartPolicy: OnFailure":                                                                     {"app"},
		"initContainers: [{name: proxy, restartPolicy: Always}], restartPolicy: Never":                                                 {"app"},
		"initContainers: [{name: init}], restartPolicy: Never, containers: [{restartPolicy: OnFailure}]":                               {"app"},
		"containers: [{}, {name: helper, resources: {limits: {memory: 16Mi}}}]":                                                        {"app"},
		"containers: [{resources: {limits: {ephemeral-storage: 1Gi}}}, {name: helper, resources: {limits: {ephemeral-storage: 1Mi}}}]": {"app", "helper"},
	} {
		t.Run(text, func(t *testing.T) {
			p := pod(t, "spec: {"+text+"}")
			admitted := c.mustAdmit(t, p)
			checkExitSetUp(t, admitted.Spec, exitSetUpFor(containers...))
			if diff := cmp.Diff(admitted, c.mustAdmit(t, admitted)); diff != "" {
				t.Errorf("(-after the first admission +after the second):\n%s", diff)
			}
			for _, workload := range workloads(p) {
				c.apply(t, workload).checkWarning(t, "")
			}

			admitted.Spec.Containers = nil
			admitted.Spec.InitContainers = admitted.Spec.InitContainers[:1]
			mustBeRestricted(t, admitted)
		})
	}

	own := c.mustAdmit(t, pod(t, "spec: {containers: [{lifecycle: {postStart: {exec: {command: [warm-up]}}}}, {name: helper}]}"))
	want := exitSetUpFor("helper")
	want.Hooks["app"] = []string{"warm-up"}
	checkExitSetUp(t, own.Spec, want)
}

// The sidecar's shutdown releases the locks, so it must not warn about them.
func TestJobWithAnInitContainerNeedsNoHook(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	const job = "spec: {initContainers: [{name: init}], restartPolicy: Never}"
	admitted := c.mustAdmit(t, pod(t, job))
	checkExitSetUp(t, c.mustAdmit(t, admitted).Spec, exitSetUpOf(corev1.PodSpec{}))
	checkExitSetUp(t, c.mustAdmit(t, pod(t, job, "shutdown-mode", "release")).Spec, exitSetUpFor("app"))

	// A webhook's container keeps the sidecar running after a crash, so it must warn.
	admitted.Spec.Containers = append(admitted.Spec.Containers, corev1.Container{Name: "proxy"})
	reinvoked := c.mustAdmit(t, admitted)
	checkExitSetUp(t, reinvoked.Spec, noExitSetUp())
	if diff := cmp.Diff(reinvoked, c.mustAdmit(t, reinvoked)); diff != "" {
		t.Errorf("(-after the reinvocation +after a further admission):\n%s", diff)
	}
}

func TestDefaultWorksWithEveryStore(t *testing.T) {
	t.Parallel()
	for name, v := range ciValues(t) {
		t.Run(name, func(t *testing.T) {
			c := installed(t, v.with("injector.enabled", true))
			admitted := c.create(t, pod(t, "spec: {containers: [{resources: {requests: {cpu: 1m}, limits: {memory: 32Mi}}}]}"))
			verify.NoError(t, admitted.denied)
			verify.Equal(t, "the container has the hook", exitSetUpOf(admitted.pod.Spec).Hooks["app"] != nil, true)

			admitted.pod.Spec.Containers = nil
			mustBeRestricted(t, admitted.pod)
		})
	}
}

func TestDefaultSkipsPodsThatItCouldHarm(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	for _, text := range []string{
		"spec: {shareProcessNamespace: true}",
		"spec: {hostPID: true}",
		"spec: {containers: [{lifecycle: {postStart: {exec: {command: [warm-up]}}}}]}",
		"spec: {containers: [{lifecycle: {postStart: {httpGet: {port: 80}}}}]}",
		"spec: {volumes: [{name: locksidecar-bin, emptyDir: {}}]}",
		"spec: {volumes: [{name: locksidecar-started, emptyDir: {}}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /.locksidecar}]}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /.locksidecar/bin}]}]}",
		"spec: {containers: [{env: [{name: LOCKSIDECAR_URL, value: 'http://locks:5625'}]}]}",
		"spec: {containers: [{env: [{name: LOCKSIDECAR_URL, valueFrom: {configMapKeyRef: {name: a, key: url}}}]}]}",
		"spec: {initContainers: [{name: init, resources: {limits: {ephemeral-storage: 20Mi}}}]}",
		"spec: {containers: [{resources: {limits: {memory: 16Mi}}}]}",
		"spec: {containers: [{resources: {limits: {ephemeral-storage: 20Mi}}}]}",
		"spec: {resources: {limits: {memory: 30Mi}}}",
		"spec: {securityContext: {seccompProfile: {type: Localhost, localhostProfile: app.json}}}",
		"spec: {containers: [{securityContext: {appArmorProfile: {type: Localhost, localhostProfile: app}}}]}",
		"spec: {containers: [{securityContext: {seLinuxOptions: {type: app_t}}}]}",
		"metadata: {annotations: {container.apparmor.security.beta.kubernetes.io/app: localhost/app}}",
		"metadata: {namespace: without-exit-hooks}",
	} {
		t.Run(text, func(t *testing.T) { c.checkSameAdmission(t, pod(t, text), "") })
	}

	checkExitSetUp(t, c.mustAdmit(t, pod(t, "metadata: {namespace: without-exit-hooks}", releaseOnExit, "app")).Spec, completeExitSetUp())
}

func TestDefaultFollowsExtraEnv(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, value, watched string }{
		{"LOCKSIDECAR_RELEASE_ON_EXIT", "true", "app"},
		{"LOCKSIDECAR_RELEASE_ON_EXIT", "false", ""},
		{"LOCKSIDECAR_LISTEN", ":5625", ""},
		{"LOCKSIDECAR_API_TOKEN_FILE", "/etc/locksidecar/volume/token", ""},
	} {
		t.Run(tt.name+"="+tt.value, func(t *testing.T) {
			c := installed(t, minimal().with("extraEnv."+tt.name, tt.value))
			c.checkSameAdmission(t, pod(t, ""), tt.watched)
			c.checkSameAdmission(t, pod(t, "spec: {containers: [{}, {name: helper}]}"), "")
		})
	}
}

// A container for the copy would count in a quota, and keep its requests after an autoscaler has
// lowered the application's.
func TestHookAddsNoResources(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	p := pod(t, "spec: {containers: [{resources: {requests: {cpu: 2, memory: 4Gi}}}]}")
	with, without := c.mustAdmit(t, p).Spec, c.mustAdmit(t, withoutExitHook(p)).Spec
	verify.Equal(t, "init containers", initContainerNames(with), "locksidecar")
	if diff := cmp.Diff(without.InitContainers[0].Resources, with.InitContainers[0].Resources); diff != "" {
		t.Errorf("the sidecar's resources (-without the hook +with it):\n%s", diff)
	}
}

// guard.advice turns each of its warnings into a denial.
func TestDefaultSurvivesLaterWebhooks(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal().with("guard.advice", []any{"Deny"}))
	proxy := corev1.Container{Name: "proxy", Lifecycle: &corev1.Lifecycle{
		PostStart: &corev1.LifecycleHandler{Exec: &corev1.ExecAction{Command: []string{"pilot-agent", "wait"}}},
	}}

	for name, webhook := range map[string]func(*corev1.PodSpec){
		"a proxy before the application": func(spec *corev1.PodSpec) {
			spec.InitContainers = append(spec.InitContainers, corev1.Container{Name: "proxy-init"})
			spec.Containers = slices.Insert(spec.Containers, 0, proxy)
		},
		"a native proxy": func(spec *corev1.PodSpec) {
			spec.InitContainers = append(spec.InitContainers, corev1.Container{Name: "proxy", RestartPolicy: new(corev1.ContainerRestartPolicyAlways)})
		},
		"Vault":                 vault(false),
		"shareProcessNamespace": func(spec *corev1.PodSpec) { spec.ShareProcessNamespace = new(true) },
		"another hook":          func(spec *corev1.PodSpec) { spec.Containers[0].Lifecycle = proxy.Lifecycle },
	} {
		for text, want := range map[string]exitSetUp{"": completeExitSetUp(), "spec: {containers: [{}, {name: helper}]}": exitSetUpFor("app", "helper")} {
			t.Run(name+" "+text, func(t *testing.T) {
				changed := c.mustAdmit(t, pod(t, text))
				checkExitSetUp(t, changed.Spec, want)
				webhook(&changed.Spec)

				// This is both the policy's reinvocation, and the admission of a pod from a backup.
				if diff := cmp.Diff(changed, c.mustAdmit(t, changed)); diff != "" {
					t.Errorf("(-after the webhook +after the second admission):\n%s", diff)
				}
			})
		}
	}
}

package charttest

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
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
	if annotation != "" { // see TestDefaultCopiesTheBinaryWithTheApplicationsResources
		want.Spec.InitContainers[1].Resources = got.Spec.InitContainers[1].Resources
	}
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
		"metadata: {annotations: {locksidecar.io/bin: 'true'}}",
		"spec: {runtimeClassName: gvisor, shareProcessNamespace: false, securityContext: {runAsUser: 1000, seccompProfile: {type: RuntimeDefault}}}",
		"spec: {containers: [{lifecycle: {preStop: {sleep: {seconds: 1}}}, securityContext: {readOnlyRootFilesystem: true}}]}",
		"spec: {containers: [{lifecycle: {" + exitHook + "}}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /opt/app}, {name: a, mountPath: /opt/locksidecar2}]}]}",
		"spec: {containers: [{env: [{name: LOCKSIDECAR_URL, value: 'http://localhost:5625/'}, {name: GOMEMLIMIT, value: 512MiB}]}]}",
		"spec: {containers: [{env: [{name: GOMEMLIMIT, valueFrom: {resourceFieldRef: {resource: limits.memory}}}]}]}",
		"spec: {containers: [{resources: {limits: {memory: 1Gi, ephemeral-storage: 256Mi}}}]}",
		"spec: {resources: {limits: {cpu: 1, memory: 1Gi}}}",
	} {
		t.Run(text, func(t *testing.T) {
			checkExitSetUp(t, c.mustAdmit(t, pod(t, text)).Spec, completeExitSetUp())
			c.checkSameAdmission(t, pod(t, text), "app")
		})
	}

	admitted := c.mustAdmit(t, pod(t, ""))
	verify.Equal(t, "evictable volumes", admitted.Annotations["cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"], "locksidecar-bin")
	verify.Equal(t, "the volume is an emptyDir", admitted.Spec.Volumes[0].EmptyDir != nil, true)
}

func TestDefaultWorksWithEveryStore(t *testing.T) {
	t.Parallel()
	for name, v := range ciValues(t) {
		t.Run(name, func(t *testing.T) {
			c := installed(t, v.with("injector.enabled", true))
			admitted := c.create(t, pod(t, "spec: {containers: [{resources: {requests: {cpu: 1m}, limits: {memory: 32Mi}}}]}"))
			verify.NoError(t, admitted.denied)
			verify.Equal(t, "hooks", len(exitSetUpOf(admitted.pod.Spec).Hooks), 1)

			admitted.pod.Spec.Containers = nil
			mustBeRestricted(t, admitted.pod)
		})
	}
}

func TestDefaultSkipsPodsThatItCouldHarm(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	for _, text := range []string{
		"spec: {containers: [{}, {name: helper}]}",
		"spec: {initContainers: [{name: init}]}",
		"spec: {initContainers: [{name: proxy, restartPolicy: Always}]}",
		"spec: {shareProcessNamespace: true}",
		"spec: {hostPID: true}",
		"spec: {containers: [{lifecycle: {postStart: {exec: {command: [warm-up]}}}}]}",
		"spec: {containers: [{lifecycle: {postStart: {httpGet: {port: 80}}}}]}",
		"spec: {containers: [{name: locksidecar-bin}]}",
		"spec: {volumes: [{name: locksidecar-bin, emptyDir: {}}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /opt/locksidecar}]}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /opt/locksidecar/}]}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /opt/locksidecar/token}]}]}",
		"spec: {containers: [{volumeMounts: [{name: a, mountPath: /opt, readOnly: true}]}]}",
		"spec: {containers: [{env: [{name: LOCKSIDECAR_URL, value: 'http://locks:5625'}]}]}",
		"spec: {containers: [{env: [{name: LOCKSIDECAR_URL, valueFrom: {configMapKeyRef: {name: a, key: url}}}]}]}",
		"spec: {containers: [{env: [{name: GOMEMLIMIT, value: 512Mi}]}]}",
		"spec: {containers: [{env: [{name: GOMEMLIMIT, valueFrom: {configMapKeyRef: {name: c, key: k}}}]}]}",
		"spec: {containers: [{env: [{name: GODEBUG, value: 'madvdontneed=1,tlskyber=0'}]}]}",
		"spec: {containers: [{env: [{name: GODEBUG, valueFrom: {configMapKeyRef: {name: c, key: k}}}]}]}",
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
			installed(t, minimal().with("extraEnv."+tt.name, tt.value)).checkSameAdmission(t, pod(t, ""), tt.watched)
		})
	}
}

// Any other resources could exceed a quota, or the ratio of a LimitRange.
func TestDefaultCopiesTheBinaryWithTheApplicationsResources(t *testing.T) {
	t.Parallel()
	c := installed(t, minimal())
	for _, resources := range []string{
		"{}",
		"{requests: {cpu: 5m, memory: 16Mi}, limits: {memory: 32Mi}}",
		"{requests: {cpu: 500m, memory: 1Gi}, limits: {cpu: 1, memory: 2Gi}}",
		"{limits: {cpu: 50m, memory: 32Mi}}",
	} {
		admitted := c.mustAdmit(t, pod(t, "spec: {containers: [{resources: "+resources+"}]}", "memory-request", "512Mi", "memory-limit", "1Gi"))
		if diff := cmp.Diff(admitted.Spec.Containers[0].Resources, admitted.Spec.InitContainers[1].Resources, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("resources of locksidecar-bin beside %s (-want +got):\n%s", resources, diff)
		}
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
		t.Run(name, func(t *testing.T) {
			changed := c.mustAdmit(t, pod(t, ""))
			checkExitSetUp(t, changed.Spec, completeExitSetUp())
			webhook(&changed.Spec)

			// This is both the policy's reinvocation, and the admission of a pod from a backup.
			if diff := cmp.Diff(changed, c.mustAdmit(t, changed)); diff != "" {
				t.Errorf("(-after the webhook +after the second admission):\n%s", diff)
			}
		})
	}
}

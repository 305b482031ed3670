package upgrade

import (
	"strings"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

const keyPrefix = "LOCKSIDECAR_KEY_PREFIX"

// worker returns the live Deployment.
func (term terminal) worker() *appsv1.Deployment {
	term.Helper()
	deployment, err := term.client.AppsV1().Deployments(term.namespace).Get(term.Context(), "worker", metav1.GetOptions{})
	verify.NoError(term, err)
	return deployment
}

// settings returns the variables that the sidecar's process gets. As in the kubelet, the last
// definition of a name applies, and a reference expands to the preceding one.
func (term terminal) settings(pod corev1.PodTemplateSpec) map[string]string {
	term.Helper()
	sidecar := pod.Spec.InitContainers[0]
	verify.Equal(term, "the first init container", sidecar.Name, "locksidecar")

	settings := map[string]string{}
	for _, source := range sidecar.EnvFrom {
		configMap, err := term.client.CoreV1().ConfigMaps(term.namespace).Get(term.Context(), source.ConfigMapRef.Name, metav1.GetOptions{})
		verify.NoError(term, err)
		for name, value := range configMap.Data {
			settings[name] = value
		}
	}

	for _, variable := range sidecar.Env {
		var references []string
		for name, value := range settings {
			references = append(references, "$("+name+")", value)
		}
		settings[variable.Name] = strings.NewReplacer(references...).Replace(variable.Value)
		if variable.ValueFrom != nil {
			settings[variable.Name] = "<" + variable.ValueFrom.FieldRef.FieldPath + ">"
		}
	}
	return settings
}

// keepsSettings runs a script that changes the Deployment. Every version of it must have the
// settings that it had before.
func (term terminal) keepsSettings(helm, script string) {
	term.Helper()
	before := term.worker()
	want := term.settings(before.Spec.Template)
	changes, err := term.client.AppsV1().Deployments(term.namespace).Watch(term.Context(), metav1.ListOptions{ResourceVersion: before.ResourceVersion})
	verify.NoError(term, err)
	defer changes.Stop()

	term.run(helm, script)
	after := term.worker()

	for version := before.ResourceVersion; version != after.ResourceVersion; {
		event := <-changes.ResultChan()
		deployment, ok := event.Object.(*appsv1.Deployment)
		if !ok {
			term.Fatalf("the watch ended with %v", event)
		}
		version = deployment.ResourceVersion
		if diff := cmp.Diff(want, term.settings(deployment.Spec.Template)); diff != "" {
			term.Errorf("the settings during\n%s\n(-want +got):\n%s", script, diff)
		}
	}
}

// wantPodOf compares the live pod template with that of a new installation.
func (term terminal) wantPodOf(installation terminal) {
	term.Helper()
	if diff := cmp.Diff(installation.worker().Spec.Template, term.worker().Spec.Template); diff != "" {
		term.Errorf("the pod template (-new installation +live):\n%s", diff)
	}
}

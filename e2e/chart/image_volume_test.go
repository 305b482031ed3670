package charttest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/locksidecar/locksidecar/internal/testutil/verify"
)

// checkBinaryVolume checks that the pod has an image volume, or an emptyDir that an init container or the sidecar fills.
func checkBinaryVolume(t *testing.T, spec corev1.PodSpec, wantImage bool) {
	t.Helper()
	volume := spec.Volumes[len(spec.Volumes)-1]
	copies := slices.ContainsFunc(spec.InitContainers, func(c corev1.Container) bool {
		inHook := c.Lifecycle != nil && slices.Equal(c.Lifecycle.PostStart.Exec.Command, installHook)
		return (inHook || slices.Equal(c.Args, []string{"install", "/opt/locksidecar"})) && c.VolumeMounts[0].Name == volume.Name
	})
	verify.Equal(t, "has an image volume", volume.Image != nil, wantImage)
	verify.Equal(t, "copies the binary into an emptyDir", copies && volume.EmptyDir != nil, !wantImage)

	names := map[string]bool{}
	for _, c := range spec.InitContainers {
		names[c.Name] = true
	}
	verify.Equal(t, "the number of different names of init containers", len(names), len(spec.InitContainers))
}

// Before 1.35, an API server without the feature gate removes an image volume.
func TestInjectorUsesImageVolumeOnlyWhereItExists(t *testing.T) {
	t.Parallel()
	for version, wantImage := range map[string]bool{"v1.34.2-eks-1": false, "v1.35.0-gke.1": true} {
		files, err := helm(chartDir, twoStores().with("binVolume", "image").with("injector.apiVersion", "v1beta1"), version)
		verify.NoError(t, err)
		verify.Equal(t, "the notes name the replacement", strings.Contains(files[notesFile], "emptyDir"), !wantImage)

		const injector = "locksidecar/templates/injector.yaml"
		files[injector] = strings.ReplaceAll(files[injector], "k8s.io/v1beta1", "k8s.io/v1") // the test's plugin reads only v1
		c := newCluster(t, decodeFiles(t, files))
		for _, store := range []string{"default", "orders"} {
			checkBinaryVolume(t, c.mustAdmit(t, pod(t, "", releaseOnExit, "app", "store", store)).Spec, wantImage)
		}
	}
}

func TestLibraryUsesImageVolumeOnlyWhereItExists(t *testing.T) {
	t.Parallel()
	template, err := os.ReadFile("testdata/app/templates/pod.yaml")
	verify.NoError(t, err)

	for name, tt := range map[string]struct {
		kube, form, omitted string
		wantImage           bool
	}{
		"1.34":                      {"v1.34.2-eks-1", "native", "", false},
		"1.34 without binContainer": {"v1.34.0", "native", "binContainer", false},
		"1.34 without the sidecar":  {"v1.34.0", "native", "container", false},
		"1.34, classic":             {"v1.34.0", "classic", "binContainer", true},
		"1.35":                      {"v1.35.0-gke.1", "native", "", true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "app")
			text := strings.ReplaceAll(string(template), `{{- include "locksidecar.`+tt.omitted+`" . | nindent 4 }}`, "")
			writeApplication(t, dir, map[string]string{"templates/pod.yaml": text})

			library := minimal().with("bin", true).with("binVolume", "image").with("form", tt.form)
			files, err := helm(dir, values{"locksidecar": map[string]any(library)}, tt.kube)
			verify.NoError(t, err)
			checkBinaryVolume(t, ofType[*corev1.Pod](decodeFiles(t, files))[0].Spec, tt.wantImage)
		})
	}
}

package main

import (
	"archive/tar"
	"bytes"
	"debug/macho"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"github.com/locksidecar/locksidecar/release/oci"
)

// make test-release runs make release and tools/publish in a new clone, against a registry on
// loopback and a bare git repository. It breaks each publishing step once, and then completes the
// release from a second clone. From what was published, it verifies the checksums, runs the image,
// installs the chart on an API server, and installs the binary and each client.
//
// Only GitHub can run these parts:
//
//   - The workflows on its runners. make lint-workflows checks them with actionlint.
//   - The permissions of the job's token, and the visibility of the packages.
//   - The gh commands that create the release. The rehearsal replaces gh with a script.
//   - The jobs pypi and npm.
//   - Downloads through Go's module proxy. The rehearsal fetches the modules with git.

func run(t *testing.T, command string, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), command, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", command, args, err, out)
	}
	return string(out)
}

// TestRelease rehearses the job release, and then uses only what it has published.
func TestRelease(t *testing.T) {
	if os.Getenv("LOCKSIDECAR_TEST_RELEASE") == "" {
		t.Skip("compiles Helm and needs a git clone; run make test-release")
	}

	version := declaredVersion(t)
	r := release{rehearsal: startRehearsal(t, "v"+version), version: version}
	first := r.build(t)
	t.Run("mistakes publish nothing", func(t *testing.T) { r.testMistakesPublishNothing(t, first) })
	t.Run("broken steps", func(t *testing.T) { r.testBrokenSteps(t, first) })

	// A job that is run again starts with a new clone.
	second := r.build(t)
	r.mustPublish(t, second)
	if !r.isPublic() {
		t.Fatal("the release is not public")
	}
	r.wantUnchanged(t, func() { r.mustPublish(t, second) })
	run(t, "diff", "-r", filepath.Join(first, "dist"), r.file("")) // fails unless the build is reproducible

	r.registry.public.Store(true)
	t.Run("checksums", r.testChecksums)
	t.Run("bills of materials", r.testBillsOfMaterials)
	t.Run("licenses", r.testLicenses)
	t.Run("macOS archives", r.testMacOSArchives)
	t.Run("charts", r.testCharts)
	t.Run("install the chart", r.testInstallChart)
	t.Run("image", r.testImage)
	t.Run("pull the image", r.testPullImage)
	t.Run("run the image", r.testRunImage)
	t.Run("install", r.testInstall)
}

// release is what a rehearsal has published.
type release struct {
	rehearsal
	version string
}

// file returns the path of an artifact, with the version in place of VERSION.
func (r release) file(name string) string {
	return filepath.Join(r.releaseDir, "files", strings.ReplaceAll(name, "VERSION", r.version))
}

func (r release) testChecksums(t *testing.T) {
	sums := run(t, "sh", "-c", "cd "+r.file("")+" && sha256sum --check --strict SHA256SUMS")
	for _, entry := range must(os.ReadDir(r.file(""))) {
		if name := entry.Name(); name != "SHA256SUMS" && !strings.Contains(sums, name+": ") {
			t.Errorf("SHA256SUMS has no entry for %s", name)
		}
	}
}

func (r release) testBillsOfMaterials(t *testing.T) {
	for _, platform := range []string{"linux-amd64", "linux-arm64", "darwin-amd64", "darwin-arm64"} {
		sbom, err := os.ReadFile(r.file("locksidecar-" + platform + ".cdx.json"))
		if err != nil {
			t.Fatal(err)
		}
		for _, module := range []string{"std@", "github.com/redis/go-redis/v9@v9", "github.com/go-chi/chi/v5@v5"} {
			if !bytes.Contains(sbom, []byte(`"purl": "pkg:golang/`+module)) || !bytes.Contains(sbom, []byte(`"bomFormat": "CycloneDX"`)) {
				t.Errorf("the bill of materials for %s does not name %s", platform, module)
			}
		}
	}
}

func (r release) testMacOSArchives(t *testing.T) {
	for architecture, want := range map[string]macho.Cpu{"amd64": macho.CpuAmd64, "arm64": macho.CpuArm64} {
		u := r.user(t, t.TempDir())
		u.run("tar", "-xzf", r.file("locksidecar-darwin-"+architecture+".tar.gz"))
		u.run("test", "-x", "locksidecar", "-a", "-s", "LICENSE")
		u.run("cmp", "LICENSES.txt", r.file("LICENSES.txt"))

		binary, err := macho.NewFile(bytes.NewReader(must(os.ReadFile(filepath.Join(u.dir, "locksidecar")))))
		if err != nil {
			t.Fatalf("the binary for %s: %v", architecture, err)
		}
		if binary.Cpu != want {
			t.Errorf("the binary for %s is for %v, want %v", architecture, binary.Cpu, want)
		}
	}
}

func (r release) testCharts(t *testing.T) {
	for chart, wantFile := range map[string]string{"locksidecar": "locksidecar/charts/locksidecar-lib/Chart.yaml", "locksidecar-lib": "locksidecar-lib/values.yaml"} {
		path := r.file(chart + "-VERSION.tgz")
		metadata := run(t, "tar", "-xzOf", path, chart+"/Chart.yaml")
		if files := run(t, "tar", "-tzf", path); !strings.Contains(files, wantFile) ||
			!strings.Contains(metadata, "\nversion: "+r.version+"\n") || !strings.Contains(metadata, "appVersion: "+r.tag+"\n") { // appVersion is the image tag
			t.Errorf("%s: got files\n%s\nand Chart.yaml\n%s\nwant %s and version %s", chart, files, metadata, wantFile, r.version)
		}
	}
}

func (r release) testImage(t *testing.T) {
	unpacked := t.TempDir()
	run(t, "tar", "-xzf", r.file("locksidecar-image-vVERSION.tar.gz"), "-C", unpacked)
	top := must(layout.ImageIndexFromPath(unpacked))
	if err := validate.Index(top); err != nil {
		t.Error(err)
	}

	manifests := must(top.IndexManifest()).Manifests
	if len(manifests) != 1 || manifests[0].Annotations["org.opencontainers.image.ref.name"] != r.tag {
		t.Fatalf("the layout has %+v, want one index that is named %s", manifests, r.tag)
	}

	index := must(top.ImageIndex(manifests[0].Digest))
	var platforms []string
	for _, m := range must(index.IndexManifest()).Manifests {
		image := must(index.Image(m.Digest))
		platforms = append(platforms, m.Platform.String())
		if config := must(image.ConfigFile()); config.Platform().String() != m.Platform.String() || config.Config.User != "65532:65532" {
			t.Errorf("image for %s: platform = %s, user = %q; want the same platform and 65532:65532", m.Platform, config.Platform(), config.Config.User)
		}

		files, size := content(t, image)
		if compressed := must(must(image.Layers())[0].Size()); size > 28_000_000 || compressed > 10_000_000 {
			t.Errorf("the image has %d bytes, %d compressed; want at most 28 and 10 MB", size, compressed)
		}
		if want := []string{
			"LICENSES.txt -rw-r--r--", "etc/ drwxr-xr-x", "etc/passwd -rw-r--r--", "etc/ssl/ drwxr-xr-x", "etc/ssl/certs/ drwxr-xr-x",
			"etc/ssl/certs/ca-certificates.crt -rw-r--r--", "locksidecar -rwxr-xr-x",
		}; !slices.Equal(files, want) {
			t.Errorf("image files = %q, want %q", files, want)
		}
	}
	if !slices.Equal(platforms, []string{"linux/amd64", "linux/arm64"}) {
		t.Errorf("platforms = %q, want linux/amd64 and linux/arm64", platforms)
	}
}

// content returns the path and mode of each file in the image, and their total
// size. It checks that root owns them.
func content(t *testing.T, image v1.Image) (list []string, size int64) {
	t.Helper()
	for archive := tar.NewReader(must(must(image.Layers())[0].Uncompressed())); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return list, size
		}
		if err != nil || header.Uid != 0 || header.Gid != 0 {
			t.Fatalf("tar header = %+v, error = %v; want a file owned by root", header, err)
		}
		list = append(list, header.Name+" "+header.FileInfo().Mode().String())
		size = size + header.Size
	}
}

func TestReleaseRejectsDirtyTree(t *testing.T) {
	for _, version := range []string{"", "v1.2.3-dirty"} {
		out, err := exec.CommandContext(t.Context(), "../tools/release", t.TempDir(), version, "abc").CombinedOutput()
		if err == nil || !strings.Contains(string(out), "clean working tree") {
			t.Errorf("version %q: error = %v, output = %q; want an error about the working tree", version, err, out)
		}
	}
}

// The Dockerfile and package oci must build equivalent images.
func TestDockerfileMatchesImage(t *testing.T) {
	text := string(must(os.ReadFile("../Dockerfile")))
	_, stage, _ := strings.Cut(text, "\nFROM scratch\n")
	image := must(oci.Locksidecar("amd64", "main.go", "$VERSION", "$COMMIT"))
	config := must(image.ConfigFile()).Config
	labels := map[string]string{}
	for _, m := range regexp.MustCompile(`(org\.opencontainers\.[a-z.]+)="([^"]*)"`).FindAllStringSubmatch(stage, -1) {
		labels[m[1]] = m[2]
	}
	if !maps.Equal(labels, config.Labels) {
		t.Errorf("Dockerfile has the labels %q, want %q", labels, config.Labels)
	}

	for _, line := range []string{"USER " + config.User, "EXPOSE 5626", `ENTRYPOINT ["` + config.Entrypoint[0] + `"]`} {
		if !strings.Contains(stage, "\n"+line+"\n") {
			t.Errorf("Dockerfile has no line %s", line)
		}
	}

	var files, copied []string
	list, _ := content(t, image)
	for _, file := range list {
		if name, mode, _ := strings.Cut(file, " "); mode[0] == '-' {
			files = append(files, name)
		}
	}

	for _, m := range regexp.MustCompile(`(?m)^COPY .* /(\S+)$`).FindAllStringSubmatch(stage, -1) {
		copied = append(copied, m[1])
	}

	if slices.Sort(copied); !slices.Equal(copied, files) {
		t.Errorf("Dockerfile copies %q, want %q", copied, files)
	}
}

// Package oci builds container images without a container engine or a base
// image. The same files always produce the same digest.
package oci

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"testing/fstest"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Image builds a single-layer Linux image. All files are owned by root.
func Image(architecture string, config v1.Config, files fstest.MapFS) (v1.Image, error) {
	var content bytes.Buffer
	archive := tar.NewWriter(&content)
	if err := errors.Join(archive.AddFS(files), archive.Close()); err != nil {
		return nil, err
	}

	layer, err := tarball.LayerFromOpener(
		func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content.Bytes())), nil },
		tarball.WithCompressionLevel(gzip.BestCompression), tarball.WithCompressedCaching, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}

	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	image, err := mutate.AppendLayers(base, layer)
	if err != nil {
		return nil, err
	}

	file, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}

	file = file.DeepCopy()
	file.Architecture = architecture
	file.OS = "linux"
	file.Config = config
	return mutate.ConfigFile(image, file)
}

// Locksidecar builds the same image as the Dockerfile, from a compiled binary. The
// working directory must be a direct subdirectory of the repository.
func Locksidecar(architecture, binary, version, commit string) (v1.Image, error) {
	certificates, err := rootCertificates(os.DirFS("/"))
	if err != nil {
		return nil, err
	}

	cmd := exec.Command("../tools/licenses")
	cmd.Stderr = os.Stderr
	licenses, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("tools/licenses: %w", err)
	}

	files := fstest.MapFS{
		"LICENSES.txt":                      {Data: licenses, Mode: 0o644},
		"etc/ssl/certs/ca-certificates.crt": {Data: certificates, Mode: 0o644},
	}
	for _, dir := range []string{"etc", "etc/ssl", "etc/ssl/certs"} {
		files[dir] = &fstest.MapFile{Mode: fs.ModeDir | 0o755}
	}

	for to, from := range map[string]string{"etc/passwd": "../tools/passwd", "locksidecar": binary} {
		content, err := os.ReadFile(from)
		if err != nil {
			return nil, err
		}
		files[to] = &fstest.MapFile{Data: content, Mode: 0o644}
	}

	files["locksidecar"].Mode = 0o755
	return Image(architecture, v1.Config{
		User:         "65532:65532",
		Entrypoint:   []string{"/locksidecar"},
		ExposedPorts: map[string]struct{}{"5626/tcp": {}},
		Env:          []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
		Labels: map[string]string{
			"org.opencontainers.image.title":       "locksidecar",
			"org.opencontainers.image.description": "A distributed lock over HTTP on localhost",
			"org.opencontainers.image.source":      "https://github.com/locksidecar/locksidecar",
			"org.opencontainers.image.licenses":    "Apache-2.0",
			"org.opencontainers.image.version":     version,
			"org.opencontainers.image.revision":    commit,
		},
	}, files)
}

// rootCertificates reads the certificate bundle from the file system of a host.
func rootCertificates(host fs.FS) ([]byte, error) {
	paths := []string{
		"etc/ssl/certs/ca-certificates.crt",                // Debian, Alpine, Arch
		"etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // Fedora, RHEL
		"etc/ssl/ca-bundle.pem",                            // openSUSE
		"etc/ssl/cert.pem",                                 // macOS
	}
	for _, path := range paths {
		bundle, err := fs.ReadFile(host, path)
		if !errors.Is(err, fs.ErrNotExist) {
			return bundle, err
		}
	}
	return nil, fmt.Errorf("the image needs root certificates, but none of /%s exists; install ca-certificates, or use docker build",
		strings.Join(paths, ", /"))
}

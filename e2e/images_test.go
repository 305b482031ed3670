package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"sigs.k8s.io/kind/pkg/cluster/nodes"
	"sigs.k8s.io/kind/pkg/cluster/nodeutils"

	"github.com/locksidecar/locksidecar/release/oci"
)

// images holds the references of the test images. Tags are derived from the
// content, so a reused cluster never runs a stale image.
type images struct {
	sidecar string // locksidecar
	worker  string // e2e/worker
	tools   string // sh, cat, curl, date, grep, mv, seq, sleep
	redis   string // redis-server, redis-cli, redis-sentinel, sh
	etcd    string // etcd, etcdctl
}

// The host binaries in each image, mapped to their Debian packages.
var (
	toolPrograms  = map[string]string{"dash": "dash", "cat": "coreutils", "curl": "curl", "date": "coreutils", "grep": "grep", "mv": "coreutils", "seq": "coreutils", "sleep": "coreutils"}
	redisPrograms = map[string]string{"redis-server": "redis-server", "redis-cli": "redis-tools", "dash": "dash"}
	etcdPrograms  = map[string]string{"etcd": "etcd-server", "etcdctl": "etcd-client"}
)

// buildImages builds the test images and loads them into the nodes.
func buildImages(ctx context.Context, dir string, to []nodes.Node) (images, error) {
	var out images
	sidecar, err := sidecarImage(ctx, dir)
	if err != nil {
		return out, err
	}

	worker, err := workerImage(ctx, dir)
	if err != nil {
		return out, err
	}

	tools, err := programsImage(ctx, "/bin/sh", toolPrograms)
	if err != nil {
		return out, err
	}

	redis, err := programsImage(ctx, "/bin/redis-server", redisPrograms)
	if err != nil {
		return out, err
	}

	etcd, err := programsImage(ctx, "/bin/etcd", etcdPrograms)
	if err != nil {
		return out, err
	}

	for _, i := range []struct {
		name  string
		image v1.Image
		ref   *string
	}{
		{"locksidecar", sidecar, &out.sidecar},
		{"worker", worker, &out.worker},
		{"tools", tools, &out.tools},
		{"redis", redis, &out.redis},
		{"etcd", etcd, &out.etcd},
	} {
		if *i.ref, err = load(i.name, i.image, to); err != nil {
			return out, err
		}
	}
	return out, nil
}

func sidecarImage(ctx context.Context, dir string) (v1.Image, error) {
	binary := filepath.Join(dir, "locksidecar")
	build := exec.CommandContext(ctx, "make", "--no-print-directory", "build", "BINARY="+binary)
	build.Dir = ".."
	build.Env = append(os.Environ(), "GOOS=linux", "GOARCH="+runtime.GOARCH)
	if text, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("make build: %w\n%s", err, text)
	}
	return oci.Locksidecar(runtime.GOARCH, binary, "e2e", "")
}

func workerImage(ctx context.Context, dir string) (v1.Image, error) {
	binary := filepath.Join(dir, "worker")
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-ldflags=-s -w", "-o", binary, "./worker")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+runtime.GOARCH, "GOFLAGS=-buildvcs=false")
	if text, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("go build: %w\n%s", err, text)
	}

	program, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	return oci.Image(runtime.GOARCH, v1.Config{Entrypoint: []string{"/worker"}, User: "65532:65532"},
		fstest.MapFS{"worker": {Data: program, Mode: 0o755}})
}

// libraryPath matches a path in the output of ldd.
var libraryPath = regexp.MustCompile(`/[^ )]+`)

// programsImage builds an image with host binaries in /bin, and their shared
// libraries at the same paths as on the host.
func programsImage(ctx context.Context, entrypoint string, programs map[string]string) (v1.Image, error) {
	files := fstest.MapFS{"tmp": {Mode: os.ModeDir | os.ModeSticky | 0o777}}
	for program, pkg := range programs {
		if err := need(ctx, program, pkg); err != nil {
			return nil, err
		}

		from, err := exec.LookPath(program)
		if err != nil {
			return nil, err
		}

		to := "/bin/" + program
		if program == "dash" {
			to = "/bin/sh"
		}

		if err := addProgram(ctx, files, from, to); err != nil {
			return nil, err
		}
	}
	return oci.Image(runtime.GOARCH, v1.Config{
		Entrypoint: []string{entrypoint}, User: "65532:65532", Env: []string{"PATH=/bin"},
	}, files)
}

// need installs a Debian package if its program is missing.
func need(ctx context.Context, program, pkg string) error {
	if text, err := exec.CommandContext(ctx, "../tools/need", program, pkg).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", program, err, text)
	}
	return nil
}

// addProgram copies a file of the host, and the shared libraries that it loads.
func addProgram(ctx context.Context, files fstest.MapFS, from, to string) error {
	copies := map[string]string{to: from}
	libraries, _ := exec.CommandContext(ctx, "ldd", from).Output() // fails for a static binary, which needs no libraries
	for _, library := range libraryPath.FindAllString(string(libraries), -1) {
		copies[library] = library
	}

	for to, from := range copies {
		content, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		files[to[1:]] = &fstest.MapFile{Data: content, Mode: 0o755}
	}
	return nil
}

// load loads the image into each node that lacks it, and returns its reference.
func load(repository string, image v1.Image, to []nodes.Node) (string, error) {
	digest, err := image.Digest()
	if err != nil {
		return "", err
	}

	ref := "e2e.local/" + repository + ":" + digest.Hex[:16]
	tag, err := name.NewTag(ref)
	if err != nil {
		return "", err
	}

	var archive bytes.Buffer
	if err := tarball.Write(tag, image, &archive); err != nil {
		return "", err
	}

	for _, node := range to {
		if id, err := nodeutils.ImageID(node, ref); err == nil && id != "" {
			continue
		}
		if err := nodeutils.LoadImageArchive(node, bytes.NewReader(archive.Bytes())); err != nil {
			return "", fmt.Errorf("loading %s into %s: %w", ref, node, err)
		}
	}
	return ref, nil
}

// sortNodes sorts nodes by name, which puts the control plane first.
func sortNodes(all []nodes.Node) {
	slices.SortFunc(all, func(a, b nodes.Node) int { return strings.Compare(a.String(), b.String()) })
}

// Command release builds container images from Linux binaries.
//
// Write an image for the host's architecture to stdout, for docker load:
//
//	release -version V -commit C [-tag NAME] BINARY
//
// Write a multi-platform image as an OCI layout:
//
//	release -version V -commit C -layout DIR NAME-amd64 NAME-arm64
package main

import (
	"flag"
	"log"
	"os"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/locksidecar/locksidecar/release/oci"
)

func main() {
	log.SetFlags(0)
	tag := flag.String("tag", "locksidecar", "name of the image")
	dir := flag.String("layout", "", "output directory for an OCI layout")
	version := flag.String("version", "", "version for the image's labels")
	commit := flag.String("commit", "", "commit for the image's labels")
	flag.Parse()
	if *dir == "" {
		ref := must(name.NewTag(*tag))
		check(tarball.Write(ref, must(oci.Locksidecar(runtime.GOARCH, flag.Arg(0), *version, *commit)), os.Stdout))
		return
	}

	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	for _, binary := range flag.Args() {
		architecture := binary[strings.LastIndex(binary, "-")+1:]
		image := must(oci.Locksidecar(architecture, binary, *version, *commit))
		index = mutate.AppendManifests(index, mutate.IndexAddendum{
			Add:        image,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: "linux", Architecture: architecture}},
		})
	}

	name := layout.WithAnnotations(map[string]string{"org.opencontainers.image.ref.name": *version})
	check(must(layout.Write(*dir, empty.Index)).AppendIndex(index, name))
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatalln("release:", err)
	}
}

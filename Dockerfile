# Builds the image from source. make image builds the same image from a locally
# compiled binary (release/oci), without pulling a base image.
#
# Releases do not use Go 1.27, because exec and the hook of release-on-exit inherit the
# application's GODEBUG. A binary from Go 1.27 dies before main if that has a removed value, such
# as tlskyber=0. Kubernetes kills a container whose hook has failed.
#
# Go 1.26 gets no more fixes once Go 1.28 is out (https://go.dev/doc/devel/release#policy). Before
# the next release after that, choose a supported version, and list the GODEBUG settings that it
# has removed (https://go.dev/doc/godebug#history). Then decide how to protect the applications
# that set them: keep their GODEBUG away from our binary, or tell their owners in
# docs/operate/upgrading.md to remove those values first. The second way breaks programs, which
# docs/compatibility.md#between-releases allows only where users gain.
#
# The GitHub workflow reads its Go version from the next line. It names no patch release, so that
# each build gets the newest security fixes. The tested versions in
# docs/compatibility.md#go can be older.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# Multi-platform builders set these. Empty means the build machine's platform.
ARG TARGETOS
ARG TARGETARCH
ARG VERSION
ARG COMMIT
RUN GOOS=$TARGETOS GOARCH=$TARGETARCH make build BINARY=/out/locksidecar VERSION="$VERSION" COMMIT="$COMMIT"
RUN tools/licenses >/out/LICENSES.txt

FROM scratch
ARG VERSION
ARG COMMIT
LABEL org.opencontainers.image.title="locksidecar" \
      org.opencontainers.image.description="A distributed lock over HTTP on localhost" \
      org.opencontainers.image.source="https://github.com/locksidecar/locksidecar" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$COMMIT"
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /src/tools/passwd /etc/passwd
COPY --from=build /out/LICENSES.txt /LICENSES.txt
COPY --from=build /out/locksidecar /locksidecar
USER 65532:65532
EXPOSE 5626
ENTRYPOINT ["/locksidecar"]

# Builds the image from source. make image builds the same image from a locally
# compiled binary (release/oci), without pulling a base image.
#
# exec inherits the application's GODEBUG, and Go refuses to start with a value that it has removed.
# Before you change the Go version, look up its removed values (https://go.dev/doc/godebug#history),
# and write an upgrade step.
#
# The GitHub workflow reads its Go version from the next line. It names no patch release, so that
# each build gets the newest security fixes. The tested versions in
# docs/operate/upgrading.md#compatibility can be older.
FROM golang:1.27 AS build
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

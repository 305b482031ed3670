name: Set up Go
description: Installs the Go version of the Dockerfile, so that tests, releases and images use one toolchain.
inputs:
  cache-key:
    description: The name of the job's cache. Without it, nothing is cached.
    default: ""
runs:
  using: composite
  steps:
    - id: dockerfile
      shell: bash
      run: |
        version=$(grep -oP '^FROM golang:\K[0-9.]+' Dockerfile)
        echo "version=$version" >>"$GITHUB_OUTPUT"
    - uses: actions/setup-go@v6
      with:
        go-version: ${{ steps.dockerfile.outputs.version }}
        cache: false # all jobs would share a key, and get the cache of the first that ends
    - if: inputs.cache-key != ''
      uses: actions/cache@v4
      with:
        path: |
          ~/go/pkg/mod
          ~/.cache/go-build
        key: ${{ inputs.cache-key }}-go${{ steps.dockerfile.outputs.version }}-${{ hashFiles('**/go.sum') }}
        restore-keys: ${{ inputs.cache-key }}-go${{ steps.dockerfile.outputs.version }}-

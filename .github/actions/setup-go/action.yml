name: Set up Go
description: Installs the newest patch release of the Dockerfile's Go version, for tests and releases alike.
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
    - id: go
      uses: actions/setup-go@v6
      with:
        go-version: ${{ steps.dockerfile.outputs.version }}
        check-latest: true # the runner may have an older patch release
        cache: false # all jobs would share a key, and get the cache of the first that ends
    - if: inputs.cache-key != ''
      uses: actions/cache@v5
      with:
        path: |
          ~/go/pkg/mod
          ~/.cache/go-build
        # Another patch release cannot use the compiled packages, and a cache is saved only once.
        key: ${{ inputs.cache-key }}-go${{ steps.go.outputs.go-version }}-${{ hashFiles('**/go.sum') }}
        restore-keys: ${{ inputs.cache-key }}-go${{ steps.go.outputs.go-version }}-

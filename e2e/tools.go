//go:build tools

package e2e

// The scenarios build Helm 3 too. As a tool in go.mod, it would make "go tool helm" ambiguous.
import _ "helm.sh/helm/v3/cmd/helm"

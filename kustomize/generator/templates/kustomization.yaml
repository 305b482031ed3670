# Adds the sidecar to workloads labelled locksidecar.io/inject: "true". See docs/deploy/kustomize.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - entries.yaml
# Kustomize prepends new init containers, so the sidecar is added last.
transformers:
  - add-placeholder.yaml
  - add-entries.yaml
  - prepend-url.yaml
  - remove-temporary.yaml
  - add-bin.yaml
  - add-sidecar.yaml
  - share-pod-resources.yaml

# Lets the sidecar use Leases as its store. List it after the parent component. See docs/deploy/kustomize.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
transformers:
  - add-token.yaml
  - choose-binding-name.yaml
  - rename-binding.yaml

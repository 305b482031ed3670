# Lets the sidecar use Leases as its store. List it after the parent component. See docs/deploy/kustomize.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - role.yaml
  - placeholder-subject.yaml
transformers:
  - add-token.yaml
  - add-placeholder-subject.yaml
  - choose-binding-name.yaml
  - rename-binding.yaml

# Keeps the sidecar's service accounts from changing other programs' Leases. A patch must
# name them and their namespace. See docs/deploy/kustomize.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - policy.yaml

# Generated from kustomize/generator by make generate. Do not edit.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: locksidecar}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, patch, delete]}

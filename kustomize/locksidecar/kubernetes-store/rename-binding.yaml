# Generated from kustomize/generator by make generate. Do not edit.
# Appends the name of its first subject to a RoleBinding that is named locksidecar. Otherwise
# a second application in the namespace would replace it, and revoke the first one's permissions.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: rename-binding}
target: {kind: RoleBinding, name: locksidecar}
patch: |
  - {op: move, from: /locksidecarName, path: /metadata/name}

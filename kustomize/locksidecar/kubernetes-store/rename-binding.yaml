# Generated from kustomize/generator by make generate. Do not edit.
# Appends the name of its first subject to a RoleBinding that is named locksidecar. Otherwise
# a second application in the namespace would replace it, and revoke the first one's permissions.
# Two applications with the same first subject still get the same name. If the name changes,
# kubectl apply leaves the old RoleBinding in place.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: rename-binding}
target: {kind: RoleBinding, name: locksidecar}
patch: |
  - {op: move, from: /locksidecarName, path: /metadata/name}

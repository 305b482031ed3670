# Builds the name for rename-binding.yaml. It uses a temporary field, because a
# prefix for metadata.name would apply to every RoleBinding.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: copy-subject}
target: {kind: RoleBinding, name: locksidecar}
patch: |
  - {op: copy, from: /subjects/0/name, path: /locksidecarName}
---
apiVersion: builtin
kind: PrefixTransformer
metadata: {name: prefix-subject}
prefix: locksidecar-
fieldSpecs: [{kind: RoleBinding, path: locksidecarName}]

# Generated from kustomize/generator by make generate. Do not edit.
# A base may leave the subjects to its overlays, and choose-binding-name.yaml cannot copy from an empty list.
apiVersion: builtin
kind: ReplacementTransformer
metadata: {name: add-placeholder-subject}
replacements:
  - source: {kind: PlaceholderSubject}
    targets:
      - select: {kind: RoleBinding, name: locksidecar}
        options: {create: true}
        fieldPaths: ["subjects.[kind=Placeholder].name"]

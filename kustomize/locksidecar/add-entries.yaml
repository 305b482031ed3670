# Generated from kustomize/generator by make generate. Do not edit.
# Adds LOCKSIDECAR_URL and the binary's mount to the application's containers.
# A patch cannot do that without knowing their names.
#
# [name=…] is a regular expression. If no entry matches, Kustomize adds one with
# the expression as its name and searches again. "new-entry" matches that one.
# An entry that matches is replaced, so a container's own LOCKSIDECAR_URL has no effect.
#
# Kustomize cannot add to a list that is null, so remove such a field from the workload. With
# "env: null", the build fails in prepend-url.yaml. With "volumeMounts: null", it succeeds, but
# the container does not get the binary.
apiVersion: builtin
kind: ReplacementTransformer
metadata: {name: add-entries}
replacements:
  - source: {kind: ContainerEntries, fieldPath: env.0}
    targets:
      - select: {group: batch, kind: CronJob, labelSelector: locksidecar.io/inject=true}
        options: {create: true}
        fieldPaths:
          - spec.jobTemplate.spec.template.spec.containers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
          - spec.jobTemplate.spec.template.spec.initContainers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
      - select: {group: apps, kind: Deployment, labelSelector: locksidecar.io/inject=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
          - spec.template.spec.initContainers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
      - select: {group: apps, kind: StatefulSet, labelSelector: locksidecar.io/inject=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
          - spec.template.spec.initContainers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
      - select: {group: apps, kind: DaemonSet, labelSelector: locksidecar.io/inject=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
          - spec.template.spec.initContainers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
      - select: {group: batch, kind: Job, labelSelector: locksidecar.io/inject=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
          - spec.template.spec.initContainers.*.env.[name=\bLOCKSIDECAR_URL\b|new-entry]
  - source: {kind: ContainerEntries, fieldPath: volumeMounts.0}
    targets:
      - select: {group: batch, kind: CronJob, labelSelector: locksidecar.io/inject=true, annotationSelector: locksidecar.io/bin=true}
        options: {create: true}
        fieldPaths:
          - spec.jobTemplate.spec.template.spec.containers.*.volumeMounts.[name=locksidecar-bin]
          - spec.jobTemplate.spec.template.spec.initContainers.*.volumeMounts.[name=locksidecar-bin]
      - select: {group: apps, kind: Deployment, labelSelector: locksidecar.io/inject=true, annotationSelector: locksidecar.io/bin=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.volumeMounts.[name=locksidecar-bin]
          - spec.template.spec.initContainers.*.volumeMounts.[name=locksidecar-bin]
      - select: {group: apps, kind: StatefulSet, labelSelector: locksidecar.io/inject=true, annotationSelector: locksidecar.io/bin=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.volumeMounts.[name=locksidecar-bin]
          - spec.template.spec.initContainers.*.volumeMounts.[name=locksidecar-bin]
      - select: {group: apps, kind: DaemonSet, labelSelector: locksidecar.io/inject=true, annotationSelector: locksidecar.io/bin=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.volumeMounts.[name=locksidecar-bin]
          - spec.template.spec.initContainers.*.volumeMounts.[name=locksidecar-bin]
      - select: {group: batch, kind: Job, labelSelector: locksidecar.io/inject=true, annotationSelector: locksidecar.io/bin=true}
        options: {create: true}
        fieldPaths:
          - spec.template.spec.containers.*.volumeMounts.[name=locksidecar-bin]
          - spec.template.spec.initContainers.*.volumeMounts.[name=locksidecar-bin]

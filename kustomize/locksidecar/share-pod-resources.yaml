# Generated from kustomize/generator by make generate. Do not edit.
# Makes the added containers share pod-level resources. For a resource with a pod-level
# limit they set nothing, because their request would replace the one that defaults to
# that limit. For a resource with a pod-level request they request 0.
# A LimitRange replaces a missing request with its default, which can exceed the pod's limit.
# In such a namespace, the pod needs pod-level requests as well as limits.
#
# Kustomize selects only by metadata, so the pod's limits, and then its requests, serve as
# the workload's labels. The temporary field "locksidecar" keeps the real labels, and the
# resources for the containers.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: copy-pod-cronjob}
target:
  group: apps|batch
  kind: CronJob
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: add, path: /locksidecar, value: {}}
  - {op: copy, from: /metadata/labels, path: /locksidecar/labels}
  - {op: copy, from: /spec/jobTemplate/spec/template/spec, path: /locksidecar/pod}
  - {op: copy, from: /spec/jobTemplate/spec/template/spec/initContainers/0/resources, path: /locksidecar/resources}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: copy-pod-deployment}
target:
  group: apps|batch
  kind: Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: add, path: /locksidecar, value: {}}
  - {op: copy, from: /metadata/labels, path: /locksidecar/labels}
  - {op: copy, from: /spec/template/spec, path: /locksidecar/pod}
  - {op: copy, from: /spec/template/spec/initContainers/0/resources, path: /locksidecar/resources}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: keep-selected}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    pod:
      resources:
        limits: {locksidecar.io/inject: "true"}
        requests: {locksidecar.io/inject: "true"}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: select-by-limits}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: copy, from: /locksidecar/pod/resources/limits, path: /metadata/labels}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: share-cpu-limits}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true,cpu
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    resources: {limits: {cpu: null}, requests: {cpu: null}}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: share-memory-limits}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true,memory
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    resources: {limits: {memory: null}, requests: {memory: null}}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: select-by-requests}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: copy, from: /locksidecar/pod/resources/requests, path: /metadata/labels}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: share-cpu-requests}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true,cpu
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    resources: {requests: {cpu: "0"}}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: share-memory-requests}
target:
  group: apps|batch
  kind: CronJob|Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true,memory
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    resources: {requests: {memory: "0"}}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: set-bin-resources-cronjob}
target:
  group: apps|batch
  kind: CronJob
  labelSelector: locksidecar.io/inject=true
  annotationSelector: locksidecar.io/bin=true
patch: |
  - {op: copy, from: /locksidecar/resources, path: /spec/jobTemplate/spec/template/spec/initContainers/1/resources}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: set-sidecar-resources-cronjob}
target:
  group: apps|batch
  kind: CronJob
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: copy, from: /locksidecar/resources, path: /spec/jobTemplate/spec/template/spec/initContainers/0/resources}
  - {op: copy, from: /locksidecar/labels, path: /metadata/labels}
  - {op: remove, path: /locksidecar}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: set-bin-resources-deployment}
target:
  group: apps|batch
  kind: Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
  annotationSelector: locksidecar.io/bin=true
patch: |
  - {op: copy, from: /locksidecar/resources, path: /spec/template/spec/initContainers/1/resources}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: set-sidecar-resources-deployment}
target:
  group: apps|batch
  kind: Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: copy, from: /locksidecar/resources, path: /spec/template/spec/initContainers/0/resources}
  - {op: copy, from: /locksidecar/labels, path: /metadata/labels}
  - {op: remove, path: /locksidecar}

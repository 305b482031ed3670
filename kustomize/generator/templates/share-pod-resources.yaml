# Makes the added containers share pod-level resources. For a resource with a pod-level
# limit they set nothing, because their request would replace the one that defaults to
# that limit. For a resource with a pod-level request they request 0.
# A LimitRange replaces a missing request with its default, which can exceed the pod's limit.
# In such a namespace, the pod needs pod-level requests as well as limits.
#
# Kustomize selects only by metadata, so the pod's limits, and then its requests, serve as
# the workload's labels. The temporary field "locksidecar" keeps the real labels, and the
# resources for the containers.
{{- $allKinds := list }}
{{- range $path, $kinds := .Values.workloads }}
{{- $allKinds = concat $allKinds $kinds }}
{{- $pod := printf "/%s/spec" (replace "." "/" $path) }}
{{- include "transformer" (dict "name" (print "copy-pod-" (first $kinds)) "kinds" $kinds) }}
  - {op: add, path: /locksidecar, value: {}}
  - {op: copy, from: /metadata/labels, path: /locksidecar/labels}
  - {op: copy, from: {{ $pod }}, path: /locksidecar/pod}
  - {op: copy, from: {{ $pod }}/initContainers/0/resources, path: /locksidecar/resources}
---
{{- end }}
{{- include "transformer" (dict "name" "keep-selected" "kinds" $allKinds) }}
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    pod:
      resources:
        limits: {locksidecar.io/inject: "true"}
        requests: {locksidecar.io/inject: "true"}
---
{{- range $field := list "limits" "requests" }}
{{- include "transformer" (dict "name" (print "select-by-" $field) "kinds" $allKinds) }}
  - {op: copy, from: /locksidecar/pod/resources/{{ $field }}, path: /metadata/labels}
---
{{- range list "cpu" "memory" }}
{{- include "transformer" (dict "name" (printf "share-%s-%s" . $field) "kinds" $allKinds "label" .) }}
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  locksidecar:
    {{- if eq $field "limits" }}
    resources: {limits: { {{- . }}: null}, requests: { {{- . }}: null}}
    {{- else }}
    resources: {requests: { {{- . }}: "0"}}
    {{- end }}
---
{{- end }}
{{- end }}
{{- range $path, $kinds := .Values.workloads }}
{{- $containers := printf "/%s/spec/initContainers" (replace "." "/" $path) }}
{{- include "transformer" (dict "name" (print "set-bin-resources-" (first $kinds)) "kinds" $kinds "annotation" "locksidecar.io/bin=true") }}
  - {op: copy, from: /locksidecar/resources, path: {{ $containers }}/1/resources}
---
{{- include "transformer" (dict "name" (print "set-sidecar-resources-" (first $kinds)) "kinds" $kinds) }}
  - {op: copy, from: /locksidecar/resources, path: {{ $containers }}/0/resources}
  - {op: copy, from: /locksidecar/labels, path: /metadata/labels}
  - {op: remove, path: /locksidecar}
---
{{- end }}

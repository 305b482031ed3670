{{/* The changes to a pod template that add the sidecar. */}}
{{- define "sidecar" -}}
{{- $container := include "locksidecar.container" . | fromYamlArray | first -}}
{{- $env := list -}}
{{- range $container.env }}{{ if has .name $.Values.fixedEnv }}{{ $env = append $env . }}{{ end }}{{ end -}}
{{- $_ := set $container "env" $env -}}
{{- $_ = set $container "envFrom" (list (dict "configMapRef" (dict "name" "locksidecar"))) -}}
{{- $credentials := include "locksidecar.volumes" . | fromYamlArray | first -}}
{{- /* The Secret serves every store, so it also gets a neutral path. */ -}}
{{- $mount := merge (dict "mountPath" "/etc/locksidecar/secret") (first $container.volumeMounts) -}}
{{- $_ = set $container "volumeMounts" (append $container.volumeMounts $mount) -}}
{{- $_ = set $credentials.secret "optional" true -}}
metadata:
  labels: {locksidecar.io/inject: "true"}
spec:
  initContainers: [{{ toJson $container }}]
  volumes: [{{ toJson $credentials }}]
{{- end }}

{{/*
The changes to a pod template that provide the binary. They remove readOnly, because
a second use of the component first gives this container the application's mount.
*/}}
{{- define "bin" -}}
{{- $container := include "locksidecar.binContainer" . | fromYamlArray | first -}}
{{- $_ := set (first $container.volumeMounts) "readOnly" nil -}}
spec:
  initContainers: [{{ toJson $container }}]
  volumes: [{{ include "locksidecar.volumes" . | fromYamlArray | last | toJson }}]
{{- end }}

{{/* The changes to a pod template that give the sidecar a service account token. */}}
{{- define "token" -}}
spec:
  initContainers:
    - name: locksidecar
      volumeMounts:
        {{- include "locksidecar._tokenMount" . | nindent 8 }}
  volumes:
    {{- include "locksidecar._tokenVolume" . | nindent 4 }}
{{- end }}

{{/* A strategic merge patch that applies the YAML text .changes at .path of a .kind. */}}
{{- define "patch" -}}
{{- $patch := fromYaml .changes -}}
{{- range splitList "." .path | reverse }}{{ $patch = dict . $patch }}{{ end -}}
apiVersion: {{ ternary "batch/v1" "apps/v1" (hasSuffix "Job" .kind) }}
kind: {{ .kind }}
metadata: {name: any}
{{ toYaml $patch }}
{{- end }}

{{/*
A transformer for the labelled workloads of .kinds that match .label and .annotation.
The caller appends the patch.
*/}}
{{- define "transformer" }}
apiVersion: builtin
kind: PatchTransformer
metadata: {name: {{ lower .name }}}
target:
  group: apps|batch
  kind: {{ join "|" .kinds }}
  labelSelector: locksidecar.io/inject=true{{ with .label }},{{ . }}{{ end }}
  {{- with .annotation }}
  annotationSelector: {{ . }}
  {{- end }}
patch: |
{{- end }}

{{/* Transformers that apply .changes to the pod templates of the labelled workloads that match .annotation. */}}
{{- define "transformers" -}}
{{- range $path, $kinds := .root.Values.workloads }}
{{- include "transformer" (dict "name" (print $.name "-" (first $kinds)) "kinds" $kinds "annotation" $.annotation) }}
  {{- include "patch" (dict "kind" (first $kinds) "path" $path "changes" $.changes) | nindent 2 }}
---
{{- end }}
{{- end }}

{{/* Replacement targets for .field in every container of the labelled workloads that match .annotation. */}}
{{- define "targets" -}}
{{- range $path, $kinds := .root.Values.workloads }}
{{- range $kinds }}
      - select: {group: {{ ternary "batch" "apps" (hasSuffix "Job" .) }}, kind: {{ . }}, labelSelector: locksidecar.io/inject=true{{ with $.annotation }}, annotationSelector: {{ . }}{{ end }}}
        options: {create: true}
        fieldPaths:
          - {{ $path }}.spec.containers.*.{{ $.field }}
          - {{ $path }}.spec.initContainers.*.{{ $.field }}
{{- end }}
{{- end }}
{{- end }}

{{- if include "locksidecar.enabled" . }}
{{- $labels := include "locksidecar.labels" . | fromJson }}
{{- with .Values.metrics.podMonitor }}{{ if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "locksidecar.fullname" $ | quote }}
  namespace: {{ .namespace | default $.Release.Namespace | quote }}
  labels: {{ merge dict .labels $labels | toJson }}
spec:
  namespaceSelector: {any: true}
  {{- /* A pod with its own sidecar needs this label too. The injector skips that pod. */}}
  selector: {matchLabels: {locksidecar.io/inject: "true"}}
  podTargetLabels: [locksidecar.io/store]
  podMetricsEndpoints:
    - port: lock-admin
      path: /metrics
      interval: {{ .interval }}
      # The alert LocksidecarLocksInTwoPlaces groups pods by these labels.
      relabelings:
        # The Helm release that injected the sidecar.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_label_status_locksidecar_io_release]
          regex: (.+)
          replacement: $1
          targetLabel: locksidecar_release
        # The pod's controller, without the suffix that a Deployment or CronJob adds.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_controller_kind, __meta_kubernetes_pod_controller_name]
          regex: ReplicaSet;(.+)-[^-]+|Job;(.+)-[0-9]{8,}|.+;(.+)
          replacement: $1$2$3
          targetLabel: locksidecar_workload
        # The pod's own store and prefix annotations, if it has any. A prefix may be empty.
        - action: replace
          sourceLabels:
            - __meta_kubernetes_pod_annotation_locksidecar_io_store
            - __meta_kubernetes_pod_annotationpresent_locksidecar_io_key_prefix
            - __meta_kubernetes_pod_annotation_locksidecar_io_key_prefix
          regex: (.*[^;].*)
          replacement: $1
          targetLabel: locksidecar_overrides
{{- end }}{{ end }}
---
{{- with .Values.metrics.prometheusRule }}{{ if .enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "locksidecar.fullname" $ | quote }}
  namespace: {{ .namespace | default $.Release.Namespace | quote }}
  labels: {{ merge dict .labels $labels | toJson }}
spec:
  {{- $.Files.Get "files/rules.yaml" | nindent 2 }}
{{- end }}{{ end }}
---
{{- with .Values.metrics.dashboard }}{{ if .enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "locksidecar.fullname" $ }}-dashboard
  namespace: {{ .namespace | default $.Release.Namespace | quote }}
  labels: {{ merge dict .labels $labels | toJson }}
data:
  locksidecar.json: |
    {{- $.Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}{{ end }}
{{- end }}

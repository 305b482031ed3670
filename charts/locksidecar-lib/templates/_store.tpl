{{/*
Returns .values, with the result of locksidecar._connection in .connection. .connectionPath says
where the user sets those values. .namespace is the release's.

Leases per namespace are safer than the default, but a new default would move live locks in an upgrade.
*/}}
{{- define "locksidecar._withStore" -}}
{{- $s := deepCopy .values -}}
{{- $_ := set $s "connection" (include "locksidecar._connection" $s | fromYaml) -}}
{{- $_ = set $s "connectionPath" (ternary "redis" (print "store." $s.store.type) (eq $s.store.type "redis")) -}}
{{- $_ = set $s "extraEnv" ($s.extraEnv | default dict) -}}
{{- $_ = set $s "releaseNamespace" .namespace -}}
{{- if eq $s.store.type "kubernetes" -}}
  {{- include "locksidecar._requireValues" (list $s "store.kubernetes.createRBAC") -}}
  {{- $_ = set $s "defaultLeaseNamespace" (not $s.store.kubernetes.leaseNamespace) -}}
  {{- $_ = set $s.store.kubernetes "leaseNamespace" ($s.store.kubernetes.leaseNamespace | default .namespace) -}}
{{- else if eq $s.store.type "postgres" -}}
  {{- include "locksidecar._requireValues" (list $s "store.postgres.urlKey") -}}
{{- end -}}
{{- toYaml $s -}}
{{- end }}

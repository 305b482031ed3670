{{- if include "locksidecar.enabled" . }}
{{- $labels := include "locksidecar.labels" . | fromJson }}
{{- range $name, $s := include "locksidecar.stores" . | fromYaml }}
{{- if and (eq $name "default") (eq $s.store.type "kubernetes") }}
{{- /* The pods of helm test run in the release's namespace, so they need an account there. */}}
{{- $account := print (include "locksidecar.fullname" $) "-test" }}
{{- $_ := set $s.store.kubernetes "serviceAccounts" (append ($s.store.kubernetes.serviceAccounts | default list) $account) }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: {{ $account }}, namespace: {{ $.Release.Namespace | quote }}, labels: {{ toJson $labels }}}
automountServiceAccountToken: false
{{- end }}
{{- $arguments := dict "settings" $s "name" (print $s.policy "-leases") "labels" $labels }}
{{- /* Each Role must stay in its Leases' namespace. Kustomize's namespace would move it. */}}
{{- include "locksidecar._rbac" $arguments }}
{{- if $.Values.guard.enabled }}
{{- include "locksidecar._leasePolicies" $arguments }}
{{- end }}
{{- end }}
{{- end }}

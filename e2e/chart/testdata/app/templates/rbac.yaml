{{- include "locksidecar.rbac" . }}
{{- include "locksidecar.leasePolicy" . }}

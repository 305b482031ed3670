apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: locksidecar}
rules:
  {{- include "locksidecar._leaseRules" . | nindent 2 }}

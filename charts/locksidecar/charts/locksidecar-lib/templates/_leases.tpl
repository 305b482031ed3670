{{/* The public templates for store.type=kubernetes. They are empty with other stores. */}}
{{- define "locksidecar.rbac" }}
{{- $s := include "locksidecar._settings" . | fromYaml }}
{{- include "locksidecar._rbac" (dict "settings" $s "name" (print .Release.Name "-locksidecar") "labels" dict) }}
{{- end }}

{{- define "locksidecar.leasePolicy" }}
{{- $s := include "locksidecar._settings" . | fromYaml }}
{{- include "locksidecar._leasePolicy" (dict "settings" $s "name" (print .Release.Namespace "." .Release.Name "-locksidecar") "labels" dict) }}
{{- end }}

{{/* The RBAC subjects that the values name. */}}
{{- define "locksidecar._subjects" -}}
{{- range .store.kubernetes.namespaces }}
- {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:serviceaccounts:{{ . }}"}
{{- end }}
{{- range .store.kubernetes.serviceAccounts }}
- {kind: ServiceAccount, namespace: {{ ternary (dir .) $.releaseNamespace (contains "/" .) | quote }}, name: {{ base . | quote }}}
{{- end }}
{{- end }}

{{- define "locksidecar._leaseRules" -}}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, patch, delete]}
{{- end }}

{{/* A Role and a RoleBinding with .name and .labels, for the store in .settings. */}}
{{- define "locksidecar._rbac" }}
{{- $store := .settings.store }}
{{- if and (eq $store.type "kubernetes") $store.kubernetes.createRBAC }}
{{- $metadata := dict "name" .name "namespace" $store.kubernetes.leaseNamespace "labels" .labels }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  {{- include "locksidecar._leaseRules" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .name | quote }}}
subjects:
  {{- include "locksidecar._subjects" .settings | trim | nindent 2 }}
{{- end }}
{{- end }}

{{/*
RBAC cannot match a name's prefix, so the Role covers all Leases of its namespace. This
policy limits its subjects to locks. It has the same arguments as locksidecar._rbac.
*/}}
{{- define "locksidecar._leasePolicy" }}
{{- $store := .settings.store }}
{{- if and (eq $store.type "kubernetes") $store.kubernetes.createRBAC }}
{{- $accounts := list }}
{{- range include "locksidecar._subjects" .settings | fromYamlArray }}
{{- $accounts = append $accounts (ternary .name (printf "system:serviceaccount:%v:%s" .namespace .name) (eq .kind "Group")) }}
{{- end }}
{{- $keyPrefix := dig "LOCKSIDECAR_KEY_PREFIX" .settings.locks.keyPrefix .settings.extraEnv }}
{{- $namePrefix := splitList "$(" $keyPrefix | first | replace ":" "-" }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: {{ .name | quote }}, labels: {{ toJson .labels }}}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ $store.kubernetes.leaseNamespace | quote }}}}
    objectSelector: {}
    resourceRules: [{apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [leases], scope: Namespaced}]
  variables:
    - name: accounts
      expression: {{ toJson $accounts | squote }}
    - name: other_leases
      expression: {{ toJson $store.kubernetes.otherLeases | squote }}
    - name: is_subject
      expression: request.userInfo.username in variables.accounts || request.userInfo.?groups.orValue([]).exists(g, g in variables.accounts)
    # The stored Lease decides, so that adding the label to another program's Lease does not help.
    - name: lease
      expression: "(oldObject == null ? object : oldObject).metadata"
    - name: is_lock
      expression: >-
        "locksidecar.io/lock" in variables.lease.?labels.orValue({}){{ with $namePrefix }} || variables.lease.name.startsWith({{ toJson . }}){{ end }}
  validations:
    # A permission for all namespaces cannot come from the Role, so the account keeps it.
    - expression: >-
        !variables.is_subject || variables.is_lock || variables.lease.name in variables.other_leases ||
        authorizer.group("coordination.k8s.io").resource("leases").name(variables.lease.name).check(request.operation.lowerAscii()).allowed()
      reason: Forbidden
      messageExpression: >-
        request.userInfo.username + " may change only locksidecar's Leases in the namespace " + request.namespace +
        "; to allow " + variables.lease.name + ", add it to the chart value store.kubernetes.otherLeases"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: {{ .name | quote }}, labels: {{ toJson .labels }}}
spec: {policyName: {{ .name | quote }}, validationActions: [Deny]}
{{- end }}
{{- end }}

{{/* The public templates for store.type=kubernetes. They are empty with other stores. */}}
{{- define "locksidecar.rbac" }}
{{- $s := include "locksidecar._settings" . | fromYaml }}
{{- include "locksidecar._rbac" (dict "settings" $s "name" (include "locksidecar._resourceName" .) "labels" dict) }}
{{- end }}

{{- define "locksidecar.leasePolicy" }}
{{- $s := include "locksidecar._settings" . | fromYaml }}
{{- include "locksidecar._leasePolicies" (dict "settings" $s "name" (print .Release.Namespace "." (include "locksidecar._resourceName" .)) "labels" dict) }}
{{- end }}

{{/*
The name of the including chart's Role and RoleBinding. Subcharts share the release's name, and
subcharts of different parents can share their own, so a hash of the chart's path tells them apart.
A context from .Subcharts can lack that path. The hash is then of the store's settings, so that
charts share a name only if they render the same resources.
*/}}
{{- define "locksidecar._resourceName" -}}
{{ .Release.Name }}-locksidecar
{{- if and .Chart (not (.Chart).IsRoot) -}}
{{- $settings := include "locksidecar._settings" . | fromYaml -}}
{{- $identity := (.Template).BasePath | default (list $settings.store $settings.locks.keyPrefix $settings.extraEnv.LOCKSIDECAR_KEY_PREFIX | toJson) -}}
-{{ regexReplaceAll "[^a-z0-9]" (lower .Chart.Name) "-" | trunc 40 }}-{{ sha256sum $identity | trunc 8 }}
{{- end -}}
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

{{- define "locksidecar._subjectNamespace" }}{{ .namespace | default (trimPrefix "system:serviceaccounts:" .name) }}{{ end }}

{{/* Not empty if the Leases of each pod are in its own namespace. */}}
{{- define "locksidecar._leasesPerNamespace" -}}
{{- if and (eq .store.type "kubernetes") (eq .store.kubernetes.leaseNamespace "$(POD_NAMESPACE)") }}true{{ end -}}
{{- end }}

{{/* The subjects that get permissions, by the namespace of their Leases. */}}
{{- define "locksidecar._subjectsByNamespace" -}}
{{- $result := dict -}}
{{- if and (eq .store.type "kubernetes") .store.kubernetes.createRBAC -}}
{{- range include "locksidecar._subjects" . | fromYamlArray -}}
{{- $own := include "locksidecar._subjectNamespace" . -}}
{{- $namespace := replace "$(POD_NAMESPACE)" $own $.store.kubernetes.leaseNamespace -}}
{{- $_ := set $result $namespace (append (get $result $namespace | default list) .) -}}
{{- end -}}
{{- end -}}
{{- toJson $result -}}
{{- end }}

{{- define "locksidecar._leaseRules" -}}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, patch, delete]}
{{- end }}

{{/* A Role and a RoleBinding with .name and .labels, in each namespace that has Leases of the store in .settings. */}}
{{- define "locksidecar._rbac" }}
{{- range $namespace, $subjects := include "locksidecar._subjectsByNamespace" .settings | fromJson }}
{{- $metadata := dict "name" $.name "namespace" $namespace "labels" $.labels }}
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
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $.name | quote }}}
subjects:
  {{- toYaml $subjects | nindent 2 }}
{{- end }}
{{- end }}

{{/*
RBAC cannot match a name's prefix, so a Role covers all Leases of its namespace. These
policies limit its subjects to locks. The arguments are those of locksidecar._rbac.

With Leases per namespace, they apply only to accounts that are named individually. A policy
for a whole namespace would deny the leader election of every other program that runs there.
*/}}
{{- define "locksidecar._leasePolicies" }}
{{- $perNamespace := include "locksidecar._leasesPerNamespace" .settings }}
{{- range $namespace, $subjects := include "locksidecar._subjectsByNamespace" .settings | fromJson }}
{{- $accounts := list }}
{{- range $subjects }}
{{- if eq .kind "ServiceAccount" }}
{{- $accounts = append $accounts (printf "system:serviceaccount:%s:%s" .namespace .name) }}
{{- else if not $perNamespace }}
{{- $accounts = append $accounts .name }}
{{- end }}
{{- end }}
{{- if $accounts }}
{{- $name := ternary $.name (print $.name "." $namespace) (not $perNamespace) }}
{{- include "locksidecar._leasePolicy" (dict "settings" $.settings "name" $name "labels" $.labels "namespace" $namespace "accounts" $accounts) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A policy and its binding, which limit the users and groups in .accounts to the locks in .namespace. */}}
{{- define "locksidecar._leasePolicy" }}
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
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ .namespace | quote }}}}
    objectSelector: {}
    resourceRules: [{apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [leases], scope: Namespaced}]
  variables:
    - name: accounts
      expression: {{ toJson .accounts | squote }}
    - name: other_leases
      expression: {{ .settings.store.kubernetes.otherLeases | default list | toJson | squote }}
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
        "; to allow " + variables.lease.name + ", add it to the chart value store.kubernetes.otherLeases of each chart that names this account"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: {{ .name | quote }}, labels: {{ toJson .labels }}}
spec: {policyName: {{ .name | quote }}, validationActions: [Deny]}
{{- end }}

{{- $values := mergeOverwrite (deepCopy .Values.locksidecar) (dict "store" (dict "type" "kubernetes")) }}
{{- $settings := include "locksidecar._withStore" (dict "values" $values "namespace" "default") | fromYaml }}
{{- include "locksidecar._leasePolicy" (dict "settings" $settings "name" "locksidecar-locks-only" "labels" dict "namespace" "default" "accounts" list)
  | replace "the chart value store.kubernetes.otherLeases of each chart that names this account" "this policy's variable other_leases" }}

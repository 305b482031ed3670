{{/*
Returns .values with a complete .store, in which only the selected store has settings.
Those of etcd and ZooKeeper are in .redis, and .connectionPath says where the user sets them.
.namespace is the release's. The defaults are repeated here, because helm upgrade
--reuse-values ignores keys that are new in values.yaml. Every template must likewise work without
any value that was added after 0.1.0.

Leases per namespace are safer than the default, but a new default would move live locks in an upgrade.
*/}}
{{- define "locksidecar._withStore" -}}
{{- $store := mergeOverwrite (dict
  "type" "redis"
  "kubernetes" (dict "namespaces" list "serviceAccounts" list "leaseNamespace" "" "otherLeases" list "createRBAC" true)
  "postgres" (dict "existingSecret" "" "urlKey" "url" "passwordKey" "" "listenURLKey" "" "tlsSecret" "" "schema" ""))
  (deepCopy (.values.store | default dict)) -}}
{{- $defaultLeaseNamespace := not $store.kubernetes.leaseNamespace -}}
{{- $_ := set $store.kubernetes "leaseNamespace" ($store.kubernetes.leaseNamespace | default .namespace) -}}
{{- $redis := include "locksidecar._connection" .values | fromYaml -}}
{{- $usesOwnValues := or (include "locksidecar._ownValues" .values) (and (has $store.type (list "etcd" "zookeeper")) (not $redis.addresses)) -}}
{{- $connectionPath := ternary (print "store." $store.type) "redis" (not (empty $usesOwnValues)) -}}
{{- if eq $store.type "etcd" -}}
{{- $_ = set $redis "mode" "etcd" -}}
{{- else if eq $store.type "zookeeper" -}}
{{- /* No value can name this mode. locksidecar._check rejects a mode that it replaces. */ -}}
{{- $redis = merge (dict "mode" "zookeeper" "replacedMode" $redis.mode) $redis -}}
{{- else if ne $store.type "redis" -}}
{{- $redis = dict "mode" "" "addresses" list "existingSecret" "" "sentinel" dict "tls" (dict "enabled" false "existingSecret" "") -}}
{{- end -}}
{{- $extraEnv := .values.extraEnv | default dict -}}
{{- merge (dict "store" $store "redis" $redis "connectionPath" $connectionPath "extraEnv" $extraEnv "releaseNamespace" .namespace "defaultLeaseNamespace" $defaultLeaseNamespace) (omit .values "store" "redis" "extraEnv") | toYaml -}}
{{- end }}

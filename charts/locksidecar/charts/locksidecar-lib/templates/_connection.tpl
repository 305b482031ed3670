{{/*
Returns the values that connect to the selected store: redis, store.etcd or store.zookeeper.
A key that the store lacks is empty, so only Redis has a mode. Leases and PostgreSQL have none of the keys.
*/}}
{{- define "locksidecar._connection" -}}
{{- include "locksidecar._requireValues" (list . "store.type") -}}
{{- $type := .store.type -}}
{{- $connection := dict "mode" "" "addresses" list "existingSecret" "" "sentinel" dict "tls" (dict "enabled" false "existingSecret" "") -}}
{{- if eq $type "redis" -}}
  {{- include "locksidecar._requireValues" (list . "redis.mode" "redis.addresses" "redis.sentinel" "redis.tls.enabled") -}}
  {{- $connection = mergeOverwrite $connection .redis -}}
{{- else if has $type (list "etcd" "zookeeper") -}}
  {{- include "locksidecar._requireValues" (list . (printf "store.%s.passwordKey" $type) (printf "store.%s.tls.caKey" $type)) -}}
  {{- $connection = mergeOverwrite $connection (get .store $type) -}}
{{- end -}}
{{- toYaml $connection -}}
{{- end }}

{{/*
Fails if the default store's values are under the key of another store, where they would have no effect.
Beside Leases and PostgreSQL, redis may be set, because the entries of stores inherit it.
*/}}
{{- define "locksidecar._checkPlacement" -}}
{{- range $type := list "etcd" "zookeeper" -}}
  {{- if eq $type $.store.type -}}
    {{- /* The ID of an etcd store depends on redis.sentinel.master, so that value may stay. */ -}}
    {{- with include "locksidecar._changedKey" (omit ($.redis | default dict) "sentinel") -}}
      {{- fail (printf "redis.%s cannot be set with store.type=%s. Set the store's addresses, credentials and TLS under store.%s, and remove the values under redis" . $type $type) -}}
    {{- end -}}
  {{- else if include "locksidecar._changedKey" (get $.store $type | default dict) -}}
    {{- fail (printf "store.%s has no effect without store.type=%s. Set the type, or remove these values" $type $type) -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* Takes redis, store.etcd or store.zookeeper, and returns the path of a key that has neither its default nor an empty value. */}}
{{- define "locksidecar._changedKey" -}}
{{- $defaults := dict "mode" "single" "passwordKey" "password" "caKey" "ca.crt" -}}
{{- $paths := list -}}
{{- range $key, $value := . -}}
  {{- if kindIs "map" $value -}}
    {{- with include "locksidecar._changedKey" $value }}{{ $paths = append $paths (print $key "." .) }}{{ end -}}
  {{- else if and $value (ne (toString $value) (get $defaults $key)) -}}
    {{- $paths = append $paths $key -}}
  {{- end -}}
{{- end -}}
{{- first $paths | default "" -}}
{{- end }}

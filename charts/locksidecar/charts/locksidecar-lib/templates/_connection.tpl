{{/*
etcd and ZooKeeper have their own values, store.etcd and store.zookeeper. The same keys
under redis also configure them, as released charts require.
*/}}

{{/* The defaults of store.etcd and store.zookeeper, and of the same keys under redis. */}}
{{- define "locksidecar._connectionDefaults" -}}
addresses: []
existingSecret: ""
usernameKey: ""
passwordKey: password
tls: {enabled: false, existingSecret: "", caKey: ca.crt, certKey: "", keyKey: ""}
{{- end }}

{{/* Returns the complete store.etcd or store.zookeeper, or nothing if both have only their defaults. */}}
{{- define "locksidecar._ownValues" -}}
{{- $store := .store | default dict -}}
{{- $defaults := include "locksidecar._connectionDefaults" . | fromYaml -}}
{{- range $type := list "etcd" "zookeeper" -}}
{{- $own := mergeOverwrite (deepCopy $defaults) (deepCopy (get $store $type | default dict)) -}}
{{- if ne (toJson $own) (toJson $defaults) -}}
{{- if ne (toString $store.type) $type -}}
{{- fail (printf "store.%s has no effect without store.type=%s. Set the type, or remove these values" $type $type) -}}
{{- end -}}
{{- toYaml $own -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/*
Returns .redis, with the store's own values if it has any. The two forms are never
combined, because values under redis may be left over from a Redis store.
*/}}
{{- define "locksidecar._connection" -}}
{{- $redis := deepCopy (.redis | default dict) -}}
{{- with $own := include "locksidecar._ownValues" . | fromYaml -}}
{{- $defaults := include "locksidecar._connectionDefaults" . | fromYaml -}}
{{- with include "locksidecar._difference" (dict "own" $own "other" $redis "ignored" $defaults) -}}
{{- fail (printf "store.%s.%s and redis.%s differ. Set all of the store's values under store.%s, and remove redis.%s (with reused values: --set redis.%s=null)" $.store.type . . $.store.type . .) -}}
{{- end -}}
{{- /* The label of a store depends on these defaults, which redis=null removes. */ -}}
{{- $redis = mergeOverwrite (dict "mode" "single" "db" 0 "sentinel" (dict "master" "")) $redis $own -}}
{{- end -}}
{{- toYaml $redis -}}
{{- end }}

{{/* Returns the path of a key that has different values in .own and .other, unless .other has the value of .ignored. */}}
{{- define "locksidecar._difference" -}}
{{- $path := "" -}}
{{- range $key, $own := .own -}}
{{- $other := index $.other $key -}}
{{- $ignored := index $.ignored $key -}}
{{- if or $path (kindIs "invalid" $other) -}}
{{- else if kindIs "map" $own -}}
{{- with include "locksidecar._difference" (dict "own" $own "other" $other "ignored" ($ignored | default dict)) }}{{ $path = print $key "." . }}{{ end -}}
{{- else if not (has (toJson $other) (list (toJson $own) (toJson $ignored))) -}}
{{- $path = $key -}}
{{- end -}}
{{- end -}}
{{- $path -}}
{{- end }}

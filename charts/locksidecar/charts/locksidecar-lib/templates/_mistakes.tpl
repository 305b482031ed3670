{{/*
Refuses the common mistakes in a store's values. The JSON schema lets them pass, because
its errors name no remedy, and repeat the value, which may be a password.
*/}}
{{- define "locksidecar._refuseMistakes" -}}
{{- $stores := dict "redis" .redis "store" .store -}}
{{- range $name, $store := .stores }}{{ $_ := set $stores (print "stores." $name) $store }}{{ end -}}
{{- range $path, $store := $stores -}}
{{- $store = $store | default dict -}}
{{- include "locksidecar._refuseMistakesIn" (dict "values" $store "path" $path "secret" $path) -}}
{{- include "locksidecar._refuseMistakesIn" (dict "values" $store.sentinel "path" (print $path ".sentinel") "secret" $path) -}}
{{- range $type := list "etcd" "zookeeper" "postgres" -}}
{{- $own := print $path "." $type -}}
{{- include "locksidecar._refuseMistakesIn" (dict "values" (get $store $type) "path" $own "secret" $own) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* Checks the .values at .path. Their existingSecret is at the path .secret. */}}
{{- define "locksidecar._refuseMistakesIn" -}}
{{- $values := .values | default dict -}}
{{- range $key := list "password" "username" "url" -}}
{{- if hasKey $values $key -}}
{{- fail (printf "%s.%s is not a value of this chart, because values are not secret. Put the %s into a Secret, name the Secret in %s.existingSecret, and name its key in %s.%sKey" $.path $key $key $.secret $.path $key) -}}
{{- end -}}
{{- end -}}
{{- if contains "@" (toString $values.addresses) -}}
{{- fail (printf "%s.addresses must not contain credentials, because values are not secret. Put the password into a Secret, under the key password, and name the Secret in %s.existingSecret" .path .secret) -}}
{{- else if kindIs "string" $values.addresses -}}
{{- fail (printf "%s.addresses must be a list, even for one server. Write --set '%s.addresses={HOST:PORT}' with the braces, or addresses: [HOST:PORT] in a values file" .path .path) -}}
{{- end -}}
{{- end }}

{{/*
Checks for the usual mistakes in a store's addresses, with which the sidecar exits.
They are not in the schema, which would also refuse values that no pod uses. Nor are they
in the library chart, which the Kustomize component's generator gives a placeholder.
*/}}

{{/* Takes the result of locksidecar.stores, and fails if no injected pod can start. */}}
{{- define "locksidecar.requireUsableStore" -}}
{{- $usable := false -}}
{{- range . -}}
  {{- /* A pod's annotation can remove tls.existingSecret, but not tls.enabled. */ -}}
  {{- if not (include "locksidecar.addressMistake" (dict "store" . "tls" .connection.tls.enabled)) -}}
    {{- $usable = true -}}
  {{- end -}}
{{- end -}}
{{- if not $usable -}}
  {{- fail (include "locksidecar.addressMistake" (dict "store" .default "tls" .default.connection.tls.enabled)) -}}
{{- end -}}
{{- end }}

{{/* Describes a mistake in the addresses of .store, if there is one. .tls is not empty if the pod uses TLS. */}}
{{- define "locksidecar.addressMistake" -}}
{{- $s := .store -}}
{{- $type := $s.store.type -}}
{{- $schemes := ternary (list "redis" "rediss" "valkey" "valkeys" "unix") (list) (eq $type "redis") -}}
{{- $tls := and .tls (not (hasKey $s.extraEnv "LOCKSIDECAR_REDIS_TLS")) -}}
{{- $overridden := hasKey $s.extraEnv (printf "LOCKSIDECAR_%s_ADDRS" (upper $type)) -}}

{{- $path := $s.connectionPath -}}
{{- with $s.storeName -}}
  {{- $path = print "stores." . -}}
  {{- if ne $type "redis" }}{{ $path = print $path "." $type }}{{ end -}}
{{- end -}}

{{- $mistake := "" -}}
{{- range $s.connection.addresses -}}
  {{- /* Any other variable could contain the port. */ -}}
  {{- $address := regexReplaceAll (include "locksidecar.podVariablePattern" $) . "name" | lower -}}
  {{- $scheme := regexFind `^[-+.a-z0-9]+://` $address | trimSuffix "://" -}}
  {{- $onlyHost := regexMatch `^([-._a-z0-9]+|\[.*\]):?$` $address -}}
  {{- /* A word in capitals or with an underscore is no name of a Service. Tools replace it after rendering. */ -}}
  {{- $placeholder := regexMatch `^([A-Z][-A-Z0-9]*|[-\w]*_[-\w]*)$` . -}}
  {{- if and $onlyHost (not $placeholder) (ne $type "zookeeper") -}}
    {{- $mistake = "needs a port in each address, as in HOST:PORT" -}}
  {{- else if and $scheme (not (has $scheme $schemes)) -}}
    {{- $mistake = printf "has an unsupported scheme. Use HOST:PORT, and for TLS set %s.tls.enabled=true" $path -}}
  {{- else if and $tls (has $scheme (list "redis" "valkey")) -}}
    {{- $mistake = printf "has a URL without TLS, but TLS is enabled. Use HOST:PORT, or turn TLS off in %s.tls" $path -}}
  {{- end -}}
{{- end -}}
{{- if and $mistake (not $overridden) }}{{ $path }}.addresses {{ $mistake }}{{ end -}}
{{- end }}

{{/*
Takes .Values.resources, and returns its mistakes as a JSON list. The API server finds them
only when it refuses a pod, because the injected container is just text in the policy.
They must not fail the release: pods can use the other profile, or override a value with an annotation.
*/}}
{{- define "locksidecar.resourceMistakes" -}}
{{- $mistakes := list -}}
{{- range $name, $profile := omit . "profile" -}}
  {{- range $kind, $quantities := $profile -}}
    {{- range $resource, $quantity := $quantities -}}
      {{- $path := printf "resources.%s.%s.%s" $name $kind $resource -}}
      {{- $limit := get ($profile.limits | default dict) $resource -}}
      {{- $amount := include "locksidecar.thousandths" $quantity -}}
      {{- $maximum := include "locksidecar.thousandths" $limit -}}
      {{- /* A name with a slash is an extended resource, which any cluster can define. */ -}}
      {{- if not (regexMatch `^(cpu|memory|ephemeral-storage|hugepages-.+|.+/.+)$` $resource) -}}
        {{- $mistakes = append $mistakes (printf "%s is not a resource. Use cpu, memory or ephemeral-storage" $path) -}}
      {{- else if not $amount -}}
        {{- $mistakes = append $mistakes (printf "%s must be a quantity, such as 128Mi of memory or 100m of CPU (got %s)" $path (toJson $quantity)) -}}
      {{- else if and $maximum (gt (float64 $amount) (float64 $maximum)) -}}
        {{- $mistakes = append $mistakes (printf "%s (%v) exceeds resources.%s.limits.%s (%v)" $path $quantity $name $resource $limit) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toJson $mistakes -}}
{{- end }}

{{/* Converts a quantity to thousandths, rounded up as in a pod. Empty if it is invalid or negative. */}}
{{- define "locksidecar.thousandths" -}}
{{- $factors := dict
  "n" 1e-9 "u" 1e-6 "m" 1e-3 "" 1
  "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18
  "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $text := toString . | trim -}}
{{- $number := regexFind `^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][-+]?[0-9]+$)?` $text -}}
{{- $unit := trimPrefix $number $text -}}
{{- if and $number (hasKey $factors $unit) -}}
  {{- mulf $number (get $factors $unit) 1000 | ceil -}}
{{- end -}}
{{- end }}

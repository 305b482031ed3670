{{/*
Renders a value as a CEL expression.
- In a string, the text after "$cel:" is already CEL and is not quoted.
- A list element with a "$when" key is included only if that condition is true.
- Elements are wrapped in dyn(), because Kubernetes rejects mixed-type literals.
*/}}
{{- define "locksidecar._cel" -}}
{{- if kindIs "map" . -}}
{
{{- range $key, $value := omit . "$when" }}{{ toJson $key }}: dyn({{ include "locksidecar._cel" $value }}), {{ end -}}
}
{{- else if kindIs "slice" . -}}
[
{{- range . }}
  {{- $element := printf "dyn(%s)" (include "locksidecar._cel" .) }}
  {{- if not (kindIs "map" .) }}{{ $element }},
  {{- else if hasKey . "$when" }}
  ?{{ get . "$when" }} ? optional.of({{ $element }}) : optional.none(),
  {{- else }}
  {{ $element }},
  {{- end }}
{{- end -}}
]
{{- else if contains "$cel:" (toString .) -}}
{{- $text := splitn "$cel:" 2 . -}}
{{ with $text._0 }}{{ toJson . }} + string({{ $text._1 }}){{ else }}{{ $text._1 }}{{ end }}
{{- else -}}
{{ toJson . }}
{{- end -}}
{{- end }}

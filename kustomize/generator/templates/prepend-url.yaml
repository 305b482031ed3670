# Makes LOCKSIDECAR_URL the first variable, because $(LOCKSIDECAR_URL) is expanded only in
# later ones. A JSON patch can prepend, but needs each container's index, so placeholders
# fill both lists. The next strategic merge patch drops the entry that add-entries.yaml appended.
{{- $url := include "locksidecar.appEnv" . | fromYamlArray | first }}
{{- range $path, $kinds := .Values.workloads }}
{{- include "transformer" (dict "name" (print "prepend-url-" (first $kinds)) "kinds" $kinds) }}
  {{- range list "containers" "initContainers" }}
  {{- $list := printf "/%s/spec/%s" (replace "." "/" $path) . }}
  {{- range until (int $.Values.containersWithURLFirst) }}
  - {op: add, path: {{ $list }}/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: {{ $list }}/{{ . }}/env/0, value: {{ toJson $url }}}
  {{- end }}
  {{- range until (int $.Values.containersWithURLFirst) }}
  - {op: remove, path: {{ $list }}/-1}
  {{- end }}
  {{- end }}
---
{{- end }}

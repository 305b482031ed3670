{{/*
Returns .container, changed so that it fails at once without a Secret, and names that Secret.
A required Secret would leave the pod pending until helm test times out. The Secrets of
.volumes are therefore optional, and the error for a missing file has their name in its path.
The usual mounts remain, because a PostgreSQL URL can refer to them.
*/}}
{{- define "locksidecar.namingSecrets" -}}
{{- $container := deepCopy .container -}}
{{- $secrets := dict -}}
{{- range .volumes }}{{ if .secret }}{{ $_ := set $secrets .name .secret.secretName }}{{ end }}{{ end -}}
{{- $mounts := dict -}}
{{- range $mount := .container.volumeMounts -}}
{{- with get $secrets $mount.name -}}
{{- $path := printf "/Secret-%s-in-namespace-%s" . $.namespace -}}
{{- $_ := set $mounts $path (merge (dict "mountPath" $path) $mount) -}}
{{- range $container.env -}}
{{- if hasPrefix (print $mount.mountPath "/") (.value | default "") }}{{ $_ := set . "value" (print $path (trimPrefix $mount.mountPath .value)) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- range $mounts }}{{ $_ := set $container "volumeMounts" (append $container.volumeMounts .) }}{{ end -}}
{{- range $container.env -}}
{{- with dig "valueFrom" "secretKeyRef" nil . }}{{ $_ := set . "optional" true }}{{ end -}}
{{- end -}}
{{- toJson $container -}}
{{- end }}

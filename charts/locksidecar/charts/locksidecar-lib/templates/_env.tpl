{{/*
The sidecar's variables: those of the chart's values, and then extraEnv.

Server-side apply refuses a name that stands twice, so extraEnv replaces the chart's variable.
However, Kubernetes expands $(NAME) to the preceding definition, so a value such as
$(LOCKSIDECAR_KEY_PREFIX)shop: needs the chart's. If that variable was removed, locks would
move. It therefore stays in its place as CHART_NAME, and the references to it are rewritten.

A client-side patch from two entries to one deletes both (kubernetes/kubernetes#58477), so the
upgrade from 0.9.11 has a step in docs/operate/upgrading.md. e2e/upgrade tests such changes.
*/}}
{{- define "locksidecar._env" -}}
{{- $variables := include "locksidecar._chartEnv" . | fromYamlArray -}}
{{- /* The annotation key-prefix can refer to the pod's variables. */ -}}
{{- $references := print (toJson .) "$(POD_NAMESPACE)$(POD_NAME)" -}}
{{- $renamed := dict -}}
{{- $env := list -}}

{{- range $variable := $variables -}}
  {{- $reference := printf "$(%s)" .name -}}
  {{- if and .value $renamed -}}
    {{- $_ := set . "value" (include "locksidecar._rewriteReferences" (list .value $renamed)) -}}
  {{- end -}}
  {{- if not (hasKey $.extraEnv .name) -}}
    {{- $env = append $env . -}}
  {{- else if contains $reference $references -}}
    {{- $kept := merge (dict "name" (print "CHART_" .name)) . -}}
    {{- $env = append $env $kept -}}
    {{- if not (hasKey $renamed $reference) -}}
      {{- $env = concat $env (include "locksidecar._undefinedVariable" (list .name $variables) | fromJsonArray) -}}
    {{- end -}}
    {{- $_ := set $renamed $reference (printf "$(%s)" $kept.name) -}}
  {{- end -}}
{{- end -}}

{{- range $name, $value := .extraEnv -}}
  {{- $env = append $env (dict "name" $name "value" (include "locksidecar._rewriteReferences" (list $value $renamed))) -}}
  {{- $_ := unset $renamed (printf "$(%s)" $name) -}}
{{- end -}}

{{- /* toYaml would omit quotes, and toJson escapes < and >. Both break a placeholder that is replaced after rendering. */ -}}
{{- $lines := list -}}
{{- range $variable := $env -}}
  {{- $fields := list (print "name: " (ternary (quote .name) .name (hasKey $.extraEnv .name))) -}}
  {{- range $field, $value := omit . "name" -}}
    {{- $fields = append $fields (print $field ": " (ternary (quote $value) (toRawJson $value) (kindIs "string" $value))) -}}
  {{- end -}}
  {{- $lines = append $lines (printf "- {%s}" (join ", " $fields)) -}}
{{- end -}}
{{- join "\n" $lines -}}
{{- end }}

{{/*
Takes a value, and a dictionary of references and their replacements. It splits the value as
Kubernetes does, for which $$ is an escaped $. A CEL expression gets the same steps in CEL.
*/}}
{{- define "locksidecar._rewriteReferences" -}}
{{- $value := first . -}}
{{- $renamed := last . -}}
{{- $part := "[$][$]|[$][(][^)]*[)]|[$]|[^$]+" -}}
{{- if not $renamed -}}
  {{- $value -}}
{{- else if hasPrefix "$cel:" $value -}}
  {{- printf "$cel:string(%s).findAll('%s').map(part, %s[?part].orValue(part)).join('')" (trimPrefix "$cel:" $value) $part (toJson $renamed) -}}
{{- else -}}
  {{- range regexFindAll $part $value -1 }}{{ dig . . $renamed }}{{ end -}}
{{- end -}}
{{- end }}

{{/*
Takes a name and the chart's variables. Kubernetes leaves a reference to an undefined variable
as it is. If a pod's annotations can omit the variable, CHART_NAME then expands to that text.
*/}}
{{- define "locksidecar._undefinedVariable" -}}
{{- $name := first . -}}
{{- $conditions := list -}}
{{- range last . -}}
  {{- if eq .name $name }}{{ $conditions = append $conditions (get . "$when" | default "true") }}{{ end -}}
{{- end -}}
{{- if has "true" $conditions -}}
  []
{{- else -}}
  {{- list (dict "name" (print "CHART_" $name) "value" (printf "$$(%s)" $name) "$when" (printf "!(%s)" (join " || " $conditions))) | toJson -}}
{{- end -}}
{{- end }}

{{/* The variables of the chart's values. */}}
{{- define "locksidecar._chartEnv" -}}
{{- $native := ne (toString .form) "classic" -}}
{{- $store := ternary (upper .redis.mode) "REDIS" (has .redis.mode (list "etcd" "zookeeper")) -}}
{{- $credentials := include "locksidecar._credentials" . -}}
{{- $certs := .redis.tls.existingSecret -}}
{{- $tls := ternary "true" $certs .redis.tls.enabled -}}
{{- $kubernetes := ternary .store.kubernetes dict (eq .store.type "kubernetes") -}}
{{- $postgres := ternary .store.postgres dict (eq .store.type "postgres") -}}
{{- $passwordFile := ternary "" (.passwordFile | default "") (eq .store.type "kubernetes") -}}
{{- $passwordSecret := include "locksidecar._passwordSecret" (dict "secret" ($postgres.existingSecret | default $credentials) "file" $passwordFile) -}}
{{- $metricKeys := join "," .locks.metricKeys -}}
- {name: POD_NAMESPACE, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}}
- {name: POD_NAME, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
{{- /* The prefix is always set, because an empty prefix is valid. It may contain $(POD_NAMESPACE). */}}
- {name: LOCKSIDECAR_KEY_PREFIX, value: {{ .locks.keyPrefix | quote }}}
{{- /* Each entry is (name, value, optional value that it depends on). Empty and zero values are omitted. */}}
{{- range list
  (list "STORE" (and (or $kubernetes $postgres (eq $store "ZOOKEEPER")) .store.type))
  (list "KUBERNETES_NAMESPACE" $kubernetes.leaseNamespace)
  (list "POSTGRES_URL_FILE" (and $postgres.urlKey (print "/etc/locksidecar/postgres/" $postgres.urlKey)))
  (list "POSTGRES_PASSWORD_FILE" (and $passwordSecret $postgres.passwordKey (print "/etc/locksidecar/postgres/" $postgres.passwordKey)) $passwordSecret)
  (list "POSTGRES_SCHEMA" $postgres.schema)
  (list "REDIS_MODE" (ternary .redis.mode "" (eq $store "REDIS")))
  (list (print $store "_ADDRS") (join "," .redis.addresses))
  (list "REDIS_DB" .redis.db)
  (list "REDIS_MIN_REPLICAS" .redis.minReplicas)
  (list "REDIS_RESTART_GUARD" .redis.restartGuard)
  (list (print $store "_USERNAME_FILE") (and $credentials .redis.usernameKey (print "/etc/locksidecar/redis/" .redis.usernameKey)) $credentials)
  (list (print $store "_PASSWORD_FILE") (and $passwordSecret .redis.passwordKey (print "/etc/locksidecar/redis/" .redis.passwordKey)) $passwordSecret)
  (list (print (ternary "POSTGRES" $store (eq .store.type "postgres")) "_PASSWORD_FILE") (and $passwordFile (print "/etc/locksidecar/volume/" $passwordFile)) $passwordFile)
  (list "SENTINEL_MASTER" (ternary .redis.sentinel.master "" (eq .redis.mode "sentinel")))
  (list "SENTINEL_USERNAME_FILE" (and $credentials .redis.sentinel.usernameKey (print "/etc/locksidecar/redis/" .redis.sentinel.usernameKey)) $credentials)
  (list "SENTINEL_PASSWORD_FILE" (and $credentials .redis.sentinel.passwordKey (print "/etc/locksidecar/redis/" .redis.sentinel.passwordKey)) $credentials)
  (list (print $store "_TLS") (and $tls "true") $tls)
  (list "REDIS_TLS_SERVER_NAME" (and $tls .redis.tls.serverName) $tls)
  (list "REDIS_TLS_VERIFY_CA_ONLY" (and $certs .redis.tls.verifyCAOnly) $certs)
  (list (print $store "_TLS_CA_FILE") (and $certs .redis.tls.caKey (print "/etc/locksidecar/tls/" .redis.tls.caKey)) $certs)
  (list (print $store "_TLS_CERT_FILE") (and $certs .redis.tls.certKey (print "/etc/locksidecar/tls/" .redis.tls.certKey)) $certs)
  (list (print $store "_TLS_KEY_FILE") (and $certs .redis.tls.keyKey (print "/etc/locksidecar/tls/" .redis.tls.keyKey)) $certs)
  (list "DEFAULT_TTL" .locks.ttl)
  (list "DEFAULT_MAX_HOLD" .locks.maxHold)
  (list "METRIC_KEYS" $metricKeys $metricKeys)
  (list "STATE_DIR" (and .locks.state.enabled "/var/lib/locksidecar"))
  (list "RELEASE_ON_EXIT" (and .watchedContainer "true") .watchedContainer)
  (list "SHUTDOWN_MODE" (.termination.mode | default (ternary "guarded" "release" $native)))
  (list "SHUTDOWN_GRACE" (.termination.grace | default (ternary "1500ms" "25s" $native)))
  (list "LISTEN" (ternary "" (printf "127.0.0.1:%v,[::1]:%v" .api.port .api.port) (eq (int .api.port) 5625)))
  (list "ADMIN_LISTEN" (print ":" .admin.port))
  (list "LOG_LEVEL" .admin.logLevel)
  (list "LOG_FORMAT" .admin.logFormat)
}}
{{- if index . 1 }}
- {name: LOCKSIDECAR_{{ first . }}, value: {{ index . 1 | toString | quote }}{{ include "locksidecar._when" (last .) }}}
{{- end }}
{{- end }}
{{- with $postgres.listenURLKey }}
- {name: LOCKSIDECAR_POSTGRES_LISTEN_URL, valueFrom: {secretKeyRef: {name: {{ $postgres.existingSecret | quote }}, key: {{ . | quote }}}}}
{{- end }}
{{- end }}

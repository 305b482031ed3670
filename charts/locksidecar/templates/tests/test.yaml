{{- /*
Helm lists kinds such as v1/Pod only if it is connected to a cluster. The output of
helm template thus has no test pods, which kubectl apply would run and could not update.
*/}}
{{- if and (include "locksidecar.enabled" .) (.Capabilities.APIVersions.Has "v1/Pod") }}
{{- $s := get (include "locksidecar.stores" . | fromYaml) "default" }}
{{- $_ := set $s.locks.state "enabled" false }}
{{- $leases := eq $s.store.type "kubernetes" }}
{{- $key := printf "helm-test/%s/%s" .Release.Namespace .Release.Name }}
{{- $wait := print (include "locksidecar.testWait" $s) "s" }}
{{- $url := ternary (list) (include "locksidecar._appEnv" $s | fromYamlArray) (hasKey $s.extraEnv "LOCKSIDECAR_URL") }}
{{- /* Rename the volumes so that they do not collide with those of the injected sidecar. */}}
{{- $container := include "locksidecar._container" $s | replace "- {name: locksidecar-" "- {name: test-" | fromYamlArray | first }}
{{- $volumes := include "locksidecar._volumes" $s | replace "name: locksidecar-" "name: test-" | replace "secretName:" "optional: true, secretName:" }}
{{- $namingSecrets := include "locksidecar.namingSecrets" (dict "container" $container "volumes" (fromYamlArray $volumes) "namespace" .Release.Namespace) | fromJson }}
# Each pod acquires a lock and then tries to acquire it again directly from the
# store, as another pod would. The second attempt must be refused, which -E 0
# turns into exit code 0. If it succeeds, it runs an unknown command and fails.
#
# The first pod has no sidecar, so it fails quickly if a setting, a Secret, a permission or
# the store is the problem. The second pod uses an injected sidecar. It defines its own
# if there is a namespace selector, which may exclude the release's namespace.
{{- range $weight, $exec := list (list "exec" "--direct") (list "exec") }}
{{- if or (eq $weight 0) $.Values.injector.enabled $leases }}
{{- $test := ternary $namingSecrets $container (eq $weight 0) }}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "locksidecar.fullname" $ }}-test{{ if eq $weight 0 }}-store{{ end }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{ merge (dict "locksidecar.io/inject" (ne $weight 0 | toString)) (include "locksidecar.labels" $ | fromJson) | toJson }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: {{ $weight | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- if $leases }}
  serviceAccountName: {{ include "locksidecar.fullname" $ }}-test
  {{- end }}
  imagePullSecrets: {{ toJson $.Values.imagePullSecrets }}
  {{- if and (eq $weight 1) (or $.Values.injector.namespaceSelector (not $.Values.injector.enabled)) }}
  initContainers:
    {{- list $container | toYaml | nindent 4 }}
  {{- end }}
  containers:
    - name: test
      args: {{ concat $exec (list "--wait" $wait $key "--" "/locksidecar" "exec" "--direct" "-n" "-E" "0" $key "--" "/locksidecar" "acquired-twice") | toJson }}
      env: {{ concat $url $test.env | toJson }}
      {{- pick $test "image" "imagePullPolicy" "resources" "securityContext" "volumeMounts" | toYaml | nindent 6 }}
    {{- if and (eq $weight 1) $leases }}
    # An uncontended lock needs only some of the permissions. The sidecar checks all of them.
    - name: permissions
      args: [wait, --store, --max=10s]
      env: {{ include "locksidecar._appEnv" $s | fromYamlArray | toJson }}
      {{- pick $container "image" "imagePullPolicy" "resources" "securityContext" | toYaml | nindent 6 }}
    {{- end }}
  volumes:
    {{- $volumes | nindent 4 }}
---
{{- end }}
{{- end }}
{{- end }}

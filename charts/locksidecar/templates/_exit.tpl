{{/*
Defines the injector's variable by_default, which is true if the container variables.app gets
release-on-exit without that annotation. The default must harm no pod, so it skips each pod that
the guard would deny with the annotation, and each whose hook could fail. Kubernetes kills a
container whose hook has failed. docs/deploy/release-on-exit.md lists these conditions.

The injector does not write the annotation, so the guard checks none of this after the webhooks.
Their containers, such as a service mesh's, do not count, because policies run before webhooks.
*/}}
{{- define "locksidecar.exitDefault" -}}
{{- /* The sidecar refuses the setting with an address other than loopback, and a hook without its token. */ -}}
{{- $allowed := and (eq (dig "LOCKSIDECAR_RELEASE_ON_EXIT" "true" .extraEnv) "true") (not .extraEnv.LOCKSIDECAR_LISTEN) (not .extraEnv.LOCKSIDECAR_API_TOKEN_FILE) -}}
- name: app
  expression: object.spec.containers[0]
- name: only_container
  expression: >-
    object.spec.containers.size() == 1 && object.spec.?initContainers.orValue([]).size() == 0 &&
    !object.spec.?shareProcessNamespace.orValue(false) && !object.spec.?hostPID.orValue(false)
# A mount above or below /opt/locksidecar would need a mount point in a volume that may be read-only.
- name: binary_fits
  expression: >-
    variables.app.name != "locksidecar-bin" && !object.spec.?volumes.orValue([]).exists(v, v.name == "locksidecar-bin") &&
    !variables.app.?volumeMounts.orValue([]).exists(m, m.mountPath.matches(r'^/*(opt(/*|/+locksidecar(/.*)?))?$'))
# The hook needs up to 12 MiB of memory, and an emptyDir counts as ephemeral storage.
- name: limits_suffice
  expression: >-
    [dyn(object.spec), dyn(variables.app)].all(owner, {"memory": "32Mi", "ephemeral-storage": "256Mi"}.all(r, least,
      owner.?resources.?limits[?r].optMap(limit, !quantity(string(limit)).isLessThan(quantity(least))).orValue(true)))
# Go does not start with an invalid GOMEMLIMIT, or with a GODEBUG value that its version has removed.
# A custom security profile may allow only the application.
- name: hook_can_run
  expression: >-
    (!variables.app.?lifecycle.?postStart.hasValue() ||
      variables.app.lifecycle.postStart.?exec.?command.orValue([]) == {{ include "locksidecar.exitHook" . }}) &&
    variables.app.?env.orValue([]).all(e, e.name != "GODEBUG" &&
      (e.name != "LOCKSIDECAR_URL" || e.?value.orValue("").matches(r'^(http://)?(localhost|127[.]0[.]0[.]1|\[::1\]):{{ .api.port }}/?$')) &&
      (e.name != "GOMEMLIMIT" || e.?valueFrom.?resourceFieldRef.hasValue() || e.?value.orValue("").matches(r'^(off|[0-9]+(B|[KMGT]iB)?)$'))) &&
    [dyn(object.spec), dyn(variables.app)].all(owner,
      owner.?securityContext.?seccompProfile.?type.orValue("") != "Localhost" &&
      owner.?securityContext.?appArmorProfile.?type.orValue("") != "Localhost" &&
      owner.?securityContext.?seLinuxOptions.?type.orValue("") == "") &&
    !object.metadata.?annotations[?("container.apparmor.security.beta.kubernetes.io/" + variables.app.name)].orValue("").startsWith("localhost/")
- name: by_default
  expression: >-
    {{ toJson $allowed }} && !object.metadata.?annotations[?"locksidecar.io/release-on-exit"].hasValue() &&
    !namespaceObject.metadata.?annotations[?"locksidecar.io/release-on-exit"].hasValue() &&
    variables.only_container && variables.binary_fits && variables.limits_suffice && variables.hook_can_run
{{- end }}

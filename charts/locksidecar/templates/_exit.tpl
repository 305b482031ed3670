{{/* Where a container with the hook gets the volumes bin and started. No image has files there, or changes their owner. */}}
{{- define "locksidecar.hookDir" }}/.locksidecar{{ end }}

{{/* The postStart command that the injector adds. */}}
{{- define "locksidecar.exitHook" }}["{{ include "locksidecar.hookDir" . }}/bin/locksidecar", "release-on-exit"]{{ end }}

{{/* The command for a manifest that has the hook itself. */}}
{{- define "locksidecar.ownExitHook" }}["/opt/locksidecar/locksidecar", "release-on-exit"]{{ end }}

{{/* A CEL condition: the container c has no postStart hook other than one of those. */}}
{{- define "locksidecar.acceptsExitHook" -}}
(!c.?lifecycle.?postStart.hasValue() || c.lifecycle.postStart.?exec.?command.orValue([]) in [{{ include "locksidecar.exitHook" . }}, {{ include "locksidecar.ownExitHook" . }}])
{{- end }}

{{/*
Defines the injector's variable watched: the names of the containers that get release-on-exit.

The default must harm no pod, so it skips each container that the guard would deny with the
annotation, and each whose hook could fail. Kubernetes kills a container whose hook has failed.
The injector does not write the annotation, so the guard checks none of this after the webhooks.
Their containers, such as a service mesh's, get no hook, because policies run before webhooks.
*/}}
{{- define "locksidecar.exitVariables" -}}
{{- $setting := dig "LOCKSIDECAR_RELEASE_ON_EXIT" "" .extraEnv -}}
{{- /* The sidecar refuses the setting with an address other than loopback, and a hook without its token. */ -}}
{{- /* A named container still gets the hook, and must know the address and token. */ -}}
{{- $allowed := and (or (not (hasKey .extraEnv "LOCKSIDECAR_RELEASE_ON_EXIT")) (eq $setting "true")) (not .extraEnv.LOCKSIDECAR_LISTEN) (not .extraEnv.LOCKSIDECAR_API_TOKEN_FILE) -}}
- name: only_container
  expression: object.spec.containers.size() == 1 && object.spec.?initContainers.orValue([]).size() == 0
# The container's exit stops the sidecar at once, whose shutdown releases the locks.
- name: shutdown_releases
  expression: >-
    object.spec.containers.size() == 1 && object.spec.?restartPolicy.orValue("") == "Never" &&
    dyn(object.spec.containers[0]).?restartPolicy.orValue("Never") == "Never" && !has(dyn(object.spec.containers[0]).restartPolicyRules) &&
    object.spec.?initContainers.orValue([]).all(c, c.?restartPolicy.orValue("") != "Always") &&
    {{ with .extraEnv.LOCKSIDECAR_SHUTDOWN_MODE }}{{ toJson . }}{{ else }}variables.shutdown_mode{{ end }} != "release"
# The binary's emptyDir counts against the sum of the containers' limits of ephemeral storage.
- name: storage_limits
  expression: >-
    (object.spec.containers + object.spec.?initContainers.orValue([])).map(c, c.?resources.?limits[?"ephemeral-storage"].hasValue(),
      quantity(string(c.resources.limits["ephemeral-storage"])))
# With LOCKSIDECAR_RELEASE_ON_EXIT in extraEnv, any hook would get the unknown locks of the whole pod.
#
# If the shutdown releases the locks, a hook gives a Job that exits at once the event FailedPostStartHook.
# A pod's only container has the hook nevertheless: without it, the release takes ten times as long, and can
# precede the container's end in a forced deletion or after the grace period. See e2e/handover.md.
- name: pod_allows_hooks
  expression: >-
    {{ toJson $allowed }} && (variables.only_container || {{ toJson (empty $setting) }} && !variables.shutdown_releases) &&
    !object.metadata.?annotations[?"locksidecar.io/release-on-exit"].hasValue() &&
    !namespaceObject.metadata.?annotations[?"locksidecar.io/release-on-exit"].hasValue() &&
    !object.spec.?shareProcessNamespace.orValue(false) && !object.spec.?hostPID.orValue(false) &&
    !object.spec.?volumes.orValue([]).exists(v, v.name in ["locksidecar-bin", "locksidecar-started"]) &&
    (variables.storage_limits.size() == 0 || variables.storage_limits.exists(limit, !limit.isLessThan(quantity("256Mi"))))
# The hook needs up to 12 MiB of memory. A custom security profile may allow only the application.
- name: watched
  expression: >-
    object.spec.containers.filter(c, c.name == variables.release_on_exit || variables.pod_allows_hooks &&
      {{ include "locksidecar.acceptsExitHook" . }} &&
      !c.?volumeMounts.orValue([]).exists(m, m.mountPath.matches(r'^/*[.]locksidecar(/|$)')) &&
      c.?env.orValue([]).all(e, e.name != "LOCKSIDECAR_URL" ||
        e.?value.orValue("").matches(r'^(http://)?(localhost|127[.]0[.]0[.]1|\[::1\]):{{ .api.port }}/?$')) &&
      [dyn(object.spec), dyn(c)].all(owner,
        owner.?resources.?limits[?"memory"].optMap(limit, !quantity(string(limit)).isLessThan(quantity("32Mi"))).orValue(true) &&
        owner.?securityContext.?seccompProfile.?type.orValue("") != "Localhost" &&
        owner.?securityContext.?appArmorProfile.?type.orValue("") != "Localhost" &&
        owner.?securityContext.?seLinuxOptions.?type.orValue("") == "") &&
      !object.metadata.?annotations[?("container.apparmor.security.beta.kubernetes.io/" + c.name)].orValue("").startsWith("localhost/")
    ).map(c, string(c.name))
# The watched container also gets the locks whose container is unknown.
- name: one_container
  expression: variables.release_on_exit != "" || variables.only_container && variables.watched.size() > 0
# The kubelet creates each container's subPath in this volume just before its start, which tells the sidecar
# that a hook will follow. Unlike an emptyDir, a downwardAPI volume does not block kubectl drain.
- name: started_volume
  expression: "!variables.only_container && variables.watched.size() > 0"
{{- end }}

{{- if and (include "locksidecar.enabled" .) .Values.guard.enabled }}
{{- $annotations := include "locksidecar.annotations" .Values | fromYaml }}
{{- $moves := pick $annotations "store" "key-prefix" }}
{{- $labelled := `.?metadata.?labels[?"locksidecar.io/inject"].orValue("") == "true"` }}
{{- $oldPod := `(request.kind.kind == "CronJob" ? dyn(oldObject).spec.jobTemplate.spec.template : dyn(oldObject).spec.template)` }}
{{- /* A workload that gets a sidecar of its own can drop the label in the same change. */}}
{{- $hasSidecar := `(POD.spec.containers + POD.spec.?initContainers.orValue([])).exists(c, c.name == "locksidecar")` }}
{{- $when := printf "POD%s || oldObject != null && %s%s && %s" $labelled $oldPod $labelled $hasSidecar }}
{{- $risk := "Running pods keep the old value, so an old and a new pod can hold the same lock. Stop the old pods before new ones start; see docs/chart.md#change-the-store" }}
# Warns if a workload moves its locks, replaces its sidecar, selects a store with a label,
# may not use its store's Leases, loses its pod-level requests, has a $ in its key prefix,
# or acquires an unbound lock in an init container. guard.advice does not apply, because Deny
# would make a planned move impossible.
{{- include "locksidecar.policy" (dict "release" . "name" "store" "when" $when "failurePolicy" "Ignore" "actions" (list "Warn" "Audit") "namespaces" .Values.injector.namespaceSelector) }}
    - name: old_pod
      expression: >-
        oldObject == null ? variables.pod : {{ $oldPod }}
    - name: was_injected
      expression: variables.old_pod{{ $labelled }}
    - name: had_sidecar
      expression: >-
        {{ replace "POD" "variables.old_pod" $hasSidecar }}
    - name: injected # 0 if the old pods have the injected sidecar, and 1 if the new ones do
      expression: "variables.has_sidecar ? 0 : 1"
    {{- range $name, $annotation := $moves }}
    - name: {{ snakecase $name }} # the old and the new value
      expression: >-
        [dyn(variables.old_pod), dyn(variables.pod)].map(p, p.?metadata.?annotations[?"locksidecar.io/{{ $name }}"]
          .or(namespaceObject.metadata.?annotations[?"locksidecar.io/{{ $name }}"]).orValue({{ first $annotation | toJson }}))
    {{- end }}
    - name: label
      expression: >-
        variables.pod.?metadata.?annotations[?"status.locksidecar.io/ignored-store-label"].or(variables.pod.?metadata.?labels[?"locksidecar.io/store"]).orValue("")
    # A pod-level request defaults to the pod's limit only while no container has a request.
    - name: lost_requests
      expression: >-
        ["cpu", "memory"].filter(r, dyn(variables.pod.spec).?resources.?limits[?r].hasValue() && !dyn(variables.pod.spec).resources.?requests[?r].hasValue() &&
          [(variables.pod.spec.containers + variables.pod.spec.?initContainers.orValue([])).filter(c, c.?resources.?requests[?r].hasValue() || c.?resources.?limits[?r].hasValue())]
            .all(requesting, requesting.size() > 0 && requesting.all(c, c.name in ["locksidecar", "locksidecar-bin", "locksidecar-copy"])))
    # The kubelet delays a native sidecar's SIGTERM only for regular containers and later native sidecars.
    - name: init_clients
      expression: >-
        variables.pod.spec.?initContainers.orValue([]).filter(c, c.?restartPolicy.orValue("") != "Always" &&
          {{- include "locksidecar.acquiresUnboundLock" (dict "port" .Values.api.port "except" `bind\W+connection`) | nindent 10 }})
          .map(c, string(c.name))
  validations:
    - expression: variables.init_clients.size() == 0
      messageExpression: >-
        "if the pod is deleted, the sidecar does not wait for the init container " + variables.init_clients.join(" or ") +
        ", so its unbound lock can pass to another pod while it works; use locksidecar exec there, as in examples/kubernetes/migration.yaml"
    - expression: variables.lost_requests.size() == 0
      messageExpression: >-
        "the sidecar's requests replace the pod's requests for " + variables.lost_requests.join(" and ") +
        ", which would have defaulted to its limits; set resources.requests next to the pod's resources.limits"
    {{- range $name, $s := include "locksidecar.stores" . | fromYaml }}
    {{- if and (eq $s.store.type "kubernetes") $.Values.injector.enabled }}
    {{- $account := `variables.pod.spec.?serviceAccountName.orValue("default")` }}
    {{- $namespace := ternary (toJson $s.store.kubernetes.leaseNamespace) "request.namespace" (not (include "locksidecar._leasesPerNamespace" $s)) }}
    - expression: >-
        variables.store[1] != {{ toJson $name }} || variables.has_sidecar && variables.label != {{ toJson $s.storeID }} ||
        authorizer.serviceAccount(request.namespace, {{ $account }})
          .group("coordination.k8s.io").resource("leases").namespace({{ $namespace }}).check("create").allowed()
      messageExpression: >-
        "the service account " + request.namespace + "/" + {{ $account }} +
        " may not create Leases in the namespace " + {{ $namespace }} + ", so it cannot acquire locks; add " + request.namespace +
        " to the chart value {{ ternary "store" (print "stores." $name) (eq $name "default") }}.kubernetes.namespaces"
    {{- end }}
    {{- end }}
    {{- if .Values.injector.enabled }}
    {{- $places := dict }}
    {{- range $name, $s := include "locksidecar.stores" . | fromYaml }}{{ $_ := set $places $name (include "locksidecar.place" $s) }}{{ end }}
    # The settings of a workload's own sidecar may be in a ConfigMap, so the policy cannot compare them.
    - expression: variables.had_sidecar == variables.has_sidecar || !variables.had_sidecar && !variables.was_injected
      messageExpression: >-
        "this change switches between the workload's own sidecar and the injected one, which keeps its locks in " +
        ({{ toJson $places }}[variables.store[variables.injected]] + ", with the key prefix '" + variables.key_prefix[variables.injected] + "'")
          .replace("$(POD_NAMESPACE)", request.namespace) +
        ". If the workload's own sidecar keeps them elsewhere, an old and a new pod can hold the same lock; see docs/deploy/kustomize.md#move-to-the-chart"
    {{- end }}
    {{- $ownSidecar := `variables.has_sidecar && !variables.pod.?metadata.?labels[?"status.locksidecar.io/release"].hasValue()` }}
    {{- include "locksidecar.prefixValidation" (dict "prefix" "string(variables.key_prefix[1])" "exempt" $ownSidecar) }}
    - expression: variables.label == "" || variables.label.matches({{ include "locksidecar.storeIDPattern" . }})
      messageExpression: >-
        "the label locksidecar.io/store does not select a store; use the annotation locksidecar.io/store: " + variables.label
    {{- range $name, $_ := $moves }}
    {{- $values := print "variables." (snakecase $name) }}
    - expression: >-
        !variables.was_injected || variables.had_sidecar || variables.has_sidecar || {{ $values }}[0] == {{ $values }}[1]
      messageExpression: >-
        "changing locksidecar.io/{{ $name }} from '" + {{ $values }}[0] + "' to '" + {{ $values }}[1] + "' moves this workload's locks. {{ $risk }}"
    {{- end }}
---
# The same warnings for namespaces.
{{- include "locksidecar.namespacePolicy" (dict "release" . "name" "namespace") }}
  variables:
    {{- $selector := .Values.injector.namespaceSelector | default dict }}
    {{- $selectorKeys := keys ($selector.matchLabels | default dict) }}
    {{- range $selector.matchExpressions }}{{ $selectorKeys = append $selectorKeys .key }}{{ end }}
    - name: labels # without those that injector.namespaceSelector uses
      expression: >-
        object.metadata.?labels.orValue({}).filter(k, k.startsWith("locksidecar.io/") && !(k in {{ sortAlpha $selectorKeys | toJson }}))
    - name: misplaced
      expression: >-
        variables.labels.filter(k, k.substring(15) in {{ keys $annotations | sortAlpha | toJson }})
    {{- range $name, $annotation := $moves }}
    - name: {{ snakecase $name }} # the old and the new value
      expression: >-
        [oldObject == null ? object : oldObject, object].map(n, n.metadata.?annotations[?"locksidecar.io/{{ $name }}"].orValue({{ first $annotation | toJson }}))
    {{- end }}
  validations:
    - expression: >-
        !("locksidecar.io/inject" in variables.labels || "locksidecar.io/inject" in object.metadata.?annotations.orValue({}))
      message: >-
        locksidecar.io/inject on a namespace does not control injection; set the label locksidecar.io/inject: "true" on each pod template
    - expression: variables.misplaced.size() == 0
      messageExpression: >-
        variables.misplaced.join(", ") + " has no effect as a label; run: kubectl annotate namespace " + object.metadata.name + " " +
        variables.misplaced.map(k, k + "=" + object.metadata.labels[k]).join(" ")
    {{- range $name, $_ := $moves }}
    {{- $values := print "variables." (snakecase $name) }}
    - expression: {{ $values }}[0] == {{ $values }}[1]
      messageExpression: >-
        "changing locksidecar.io/{{ $name }} from '" + {{ $values }}[0] + "' to '" + {{ $values }}[1] + "' moves this namespace's locks. {{ $risk }}"
    {{- end }}
---
# Warns about a namespace's annotations, whose mistakes would otherwise show only in its next pods.
{{- include "locksidecar.namespacePolicy" (dict "release" . "name" "defaults" "namespaces" .Values.injector.namespaceSelector) }}
  variables:
    - name: unknown # the other policy warns about inject
      expression: >-
        object.metadata.?annotations.orValue({}).filter(k, k.startsWith("locksidecar.io/") &&
          !(k.substring(15) in {{ append (keys $annotations | sortAlpha) "inject" | toJson }}))
    {{- include "locksidecar.variables" (dict "values" .Values) | nindent 4 }}
  validations:
    {{- include "locksidecar.annotationValidations" . }}
    - expression: variables.release_on_exit == ""
      message: {{ include "locksidecar.exitHookOnNamespace" . }}
    {{- $inherits := `!object.metadata.?annotations[?"locksidecar.io/key-prefix"].hasValue()` }}
    {{- include "locksidecar.prefixValidation" (dict "prefix" "string(variables.key_prefix)" "exempt" $inherits) }}
{{- end }}

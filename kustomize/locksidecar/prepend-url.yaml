# Generated from kustomize/generator by make generate. Do not edit.
# Makes LOCKSIDECAR_URL the first variable, because $(LOCKSIDECAR_URL) is expanded only in
# later ones. A JSON patch can prepend, but needs each container's index, so placeholders
# fill both lists. The next strategic merge patch drops the entry that add-entries.yaml appended.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: prepend-url-cronjob}
target:
  group: apps|batch
  kind: CronJob
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/0/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/1/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/2/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/3/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/4/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/5/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/6/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/containers/7/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/containers/-1}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/0/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/1/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/2/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/3/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/4/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/5/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/6/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/jobTemplate/spec/template/spec/initContainers/7/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/jobTemplate/spec/template/spec/initContainers/-1}
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: prepend-url-deployment}
target:
  group: apps|batch
  kind: Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/0/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/1/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/2/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/3/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/4/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/5/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/6/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/containers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/containers/7/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: remove, path: /spec/template/spec/containers/-1}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/0/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/1/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/2/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/3/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/4/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/5/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/6/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: add, path: /spec/template/spec/initContainers/-, value: {name: locksidecar-placeholder, env: []}}
  - {op: add, path: /spec/template/spec/initContainers/7/env/0, value: {"name":"LOCKSIDECAR_URL","value":"http://127.0.0.1:5625"}}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}
  - {op: remove, path: /spec/template/spec/initContainers/-1}

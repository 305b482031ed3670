apiVersion: v2
name: locksidecar
description: Injects a sidecar into labelled pods that serves distributed locks over HTTP on localhost
type: application
version: 0.11.0
appVersion: 0.11.0
# ValidatingAdmissionPolicy is stable since 1.30. Injection needs 1.36, or a
# feature gate in 1.34 and 1.35; templates/injector.yaml checks this.
kubeVersion: ">=1.30.0-0"
home: https://github.com/locksidecar/locksidecar
sources: [https://github.com/locksidecar/locksidecar]
keywords: [lock, mutex, leader-election, sidecar, lease, redis, etcd, postgresql, zookeeper]
annotations:
  artifacthub.io/license: Apache-2.0
dependencies:
  # charts/locksidecar-lib is a copy of this dependency, which make generate updates.
  - name: locksidecar-lib
    version: 0.11.0
    repository: file://../locksidecar-lib

apiVersion: v2
name: locksidecar-lib
description: Named templates that add the locksidecar container to your own chart
type: library
version: 0.11.0
appVersion: 0.11.0
kubeVersion: ">=1.25.0-0"
home: https://github.com/locksidecar/locksidecar
sources: [https://github.com/locksidecar/locksidecar]
annotations:
  artifacthub.io/license: Apache-2.0

# Generated from kustomize/generator by make generate. Do not edit.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: add-token-cronjob}
target:
  group: apps|batch
  kind: CronJob
  labelSelector: locksidecar.io/inject=true
patch: |
  apiVersion: batch/v1
  kind: CronJob
  metadata: {name: any}
  spec:
    jobTemplate:
      spec:
        template:
          spec:
            initContainers:
            - name: locksidecar
              volumeMounts:
              - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
                name: locksidecar-token
                readOnly: true
            volumes:
            - name: locksidecar-token
              projected:
                defaultMode: 292
                sources:
                - serviceAccountToken:
                    expirationSeconds: 3607
                    path: token
                - configMap:
                    items:
                    - key: ca.crt
                      path: ca.crt
                    name: kube-root-ca.crt
                - downwardAPI:
                    items:
                    - fieldRef:
                        apiVersion: v1
                        fieldPath: metadata.namespace
                      path: namespace
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: add-token-deployment}
target:
  group: apps|batch
  kind: Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  spec:
    template:
      spec:
        initContainers:
        - name: locksidecar
          volumeMounts:
          - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
            name: locksidecar-token
            readOnly: true
        volumes:
        - name: locksidecar-token
          projected:
            defaultMode: 292
            sources:
            - serviceAccountToken:
                expirationSeconds: 3607
                path: token
            - configMap:
                items:
                - key: ca.crt
                  path: ca.crt
                name: kube-root-ca.crt
            - downwardAPI:
                items:
                - fieldRef:
                    apiVersion: v1
                    fieldPath: metadata.namespace
                  path: namespace

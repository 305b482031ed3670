# Generated from kustomize/generator by make generate. Do not edit.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: add-bin-cronjob}
target:
  group: apps|batch
  kind: CronJob
  labelSelector: locksidecar.io/inject=true
  annotationSelector: locksidecar.io/bin=true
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
            - args:
              - install
              - /opt/locksidecar
              image: ghcr.io/locksidecar/locksidecar:0.11.0
              imagePullPolicy: IfNotPresent
              name: locksidecar-bin
              resources:
                limits:
                  memory: 128Mi
                requests:
                  cpu: 10m
                  memory: 24Mi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                privileged: false
                readOnlyRootFilesystem: true
                runAsGroup: 65532
                runAsNonRoot: true
                runAsUser: 65532
                seccompProfile:
                  type: RuntimeDefault
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
              - mountPath: /opt/locksidecar
                name: locksidecar-bin
                readOnly: null
            volumes:
            - emptyDir: {}
              name: locksidecar-bin
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: add-bin-deployment}
target:
  group: apps|batch
  kind: Deployment|StatefulSet|DaemonSet|Job
  labelSelector: locksidecar.io/inject=true
  annotationSelector: locksidecar.io/bin=true
patch: |
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: any}
  spec:
    template:
      spec:
        initContainers:
        - args:
          - install
          - /opt/locksidecar
          image: ghcr.io/locksidecar/locksidecar:0.11.0
          imagePullPolicy: IfNotPresent
          name: locksidecar-bin
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 24Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            privileged: false
            readOnlyRootFilesystem: true
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
          - mountPath: /opt/locksidecar
            name: locksidecar-bin
            readOnly: null
        volumes:
        - emptyDir: {}
          name: locksidecar-bin

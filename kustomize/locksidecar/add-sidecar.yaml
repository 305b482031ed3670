# Generated from kustomize/generator by make generate. Do not edit.
# The sidecar's requests are below its limits, so a Guaranteed pod becomes Burstable.
# To keep that QoS class, patch the sidecar and any locksidecar-bin with equal requests and limits.
apiVersion: builtin
kind: PatchTransformer
metadata: {name: add-sidecar-cronjob}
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
          metadata:
            labels:
              locksidecar.io/inject: "true"
          spec:
            initContainers:
            - env:
              - name: POD_NAMESPACE
                valueFrom:
                  fieldRef:
                    apiVersion: v1
                    fieldPath: metadata.namespace
              - name: POD_NAME
                valueFrom:
                  fieldRef:
                    apiVersion: v1
                    fieldPath: metadata.name
              - name: LOCKSIDECAR_SHUTDOWN_MODE
                value: guarded
              - name: LOCKSIDECAR_ADMIN_LISTEN
                value: :5626
              envFrom:
              - configMapRef:
                  name: locksidecar
              image: ghcr.io/locksidecar/locksidecar:0.11.0
              imagePullPolicy: IfNotPresent
              name: locksidecar
              ports:
              - containerPort: 5626
                name: lock-admin
                protocol: TCP
              resources:
                limits:
                  memory: 128Mi
                requests:
                  cpu: 10m
                  memory: 24Mi
              restartPolicy: Always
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
              startupProbe:
                exec:
                  command:
                  - /locksidecar
                  - wait
                  - --max=0s
                failureThreshold: 30
                periodSeconds: 1
                timeoutSeconds: 5
              terminationMessagePolicy: FallbackToLogsOnError
              volumeMounts:
              - mountPath: /etc/locksidecar/redis
                name: locksidecar-redis
                readOnly: true
              - mountPath: /etc/locksidecar/secret
                name: locksidecar-redis
                readOnly: true
            volumes:
            - name: locksidecar-redis
              secret:
                defaultMode: 292
                optional: true
                secretName: locksidecar
---
apiVersion: builtin
kind: PatchTransformer
metadata: {name: add-sidecar-deployment}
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
      metadata:
        labels:
          locksidecar.io/inject: "true"
      spec:
        initContainers:
        - env:
          - name: POD_NAMESPACE
            valueFrom:
              fieldRef:
                apiVersion: v1
                fieldPath: metadata.namespace
          - name: POD_NAME
            valueFrom:
              fieldRef:
                apiVersion: v1
                fieldPath: metadata.name
          - name: LOCKSIDECAR_SHUTDOWN_MODE
            value: guarded
          - name: LOCKSIDECAR_ADMIN_LISTEN
            value: :5626
          envFrom:
          - configMapRef:
              name: locksidecar
          image: ghcr.io/locksidecar/locksidecar:0.11.0
          imagePullPolicy: IfNotPresent
          name: locksidecar
          ports:
          - containerPort: 5626
            name: lock-admin
            protocol: TCP
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 24Mi
          restartPolicy: Always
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
          startupProbe:
            exec:
              command:
              - /locksidecar
              - wait
              - --max=0s
            failureThreshold: 30
            periodSeconds: 1
            timeoutSeconds: 5
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
          - mountPath: /etc/locksidecar/redis
            name: locksidecar-redis
            readOnly: true
          - mountPath: /etc/locksidecar/secret
            name: locksidecar-redis
            readOnly: true
        volumes:
        - name: locksidecar-redis
          secret:
            defaultMode: 292
            optional: true
            secretName: locksidecar

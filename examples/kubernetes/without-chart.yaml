# deployment.yaml with the sidecar added manually, for clusters without the chart.
# Replace both locksidecar images with the one you built; see docs/deploy/install.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: leader-without-chart
spec:
  replicas: 2
  selector:
    matchLabels: {app: leader-without-chart}
  template:
    metadata:
      labels: {app: leader-without-chart}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      initContainers:
        - name: locksidecar
          image: ghcr.io/locksidecar/locksidecar:0.5.0
          imagePullPolicy: IfNotPresent
          restartPolicy: Always # a native sidecar: it starts first and stops last
          env:
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
            - name: POD_NAME
              valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
            - {name: LOCKSIDECAR_KEY_PREFIX, value: "lock:"}
            - {name: LOCKSIDECAR_REDIS_MODE, value: single}
            - {name: LOCKSIDECAR_REDIS_ADDRS, value: "redis:6379"}
            - {name: LOCKSIDECAR_REDIS_RESTART_GUARD, value: 30s} # the same value in all sidecars that share locks
            - {name: LOCKSIDECAR_DEFAULT_TTL, value: 30s}
            - {name: LOCKSIDECAR_SHUTDOWN_MODE, value: guarded}
            - {name: LOCKSIDECAR_SHUTDOWN_GRACE, value: 1500ms}
            - {name: LOCKSIDECAR_ADMIN_LISTEN, value: ":5626"}
            - {name: LOCKSIDECAR_LOG_LEVEL, value: info}
            - {name: LOCKSIDECAR_LOG_FORMAT, value: json}
          ports:
            - {name: lock-admin, containerPort: 5626, protocol: TCP}
          startupProbe:
            exec: {command: [/locksidecar, wait, --max=0s]}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 30
          resources:
            requests: {cpu: 10m, memory: 24Mi}
            limits: {memory: 128Mi}
          securityContext: &restricted
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            privileged: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          terminationMessagePolicy: FallbackToLogsOnError
        # Copies the binary to a volume that the application mounts.
        - name: locksidecar-bin
          image: ghcr.io/locksidecar/locksidecar:0.5.0
          imagePullPolicy: IfNotPresent
          args: [install, /opt/locksidecar]
          resources:
            requests: {cpu: 10m, memory: 24Mi}
            limits: {memory: 128Mi}
          securityContext: *restricted
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - {name: locksidecar-bin, mountPath: /opt/locksidecar}
      containers:
        - name: app
          image: curlimages/curl:8.17.0 # replace with your image
          imagePullPolicy: IfNotPresent
          command: [/opt/locksidecar/locksidecar, exec, --ttl, 10s, --note, leader, leader/shop, --]
          args:
            - sh
            - -c
            - |
              trap 'echo "stopping"; exit' TERM
              while :; do
                echo "leading with fencing token $LOCK_FENCING_TOKEN"
                sleep 5 & wait $!
              done
          env:
            - {name: LOCKSIDECAR_URL, value: "http://127.0.0.1:5625"}
          securityContext: *restricted
          volumeMounts:
            - {name: locksidecar-bin, mountPath: /opt/locksidecar, readOnly: true}
      volumes:
        - name: locksidecar-bin
          emptyDir: {}

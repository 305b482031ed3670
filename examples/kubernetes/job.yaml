# Three pods of a Job take turns, using only curl. The native sidecar does not
# keep the Job from completing. If the container crashes, the pod ends and its lock is released.
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate
spec:
  completions: 3
  parallelism: 3
  backoffLimit: 2
  template:
    metadata:
      labels: {app: migrate, locksidecar.io/inject: "true"}
    spec:
      restartPolicy: Never
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: app
          image: curlimages/curl:8.17.0 # replace with your image
          command: [sh, -ec]
          args:
            - |
              curl -fsS -d wait=10m "$LOCKSIDECAR_URL/locks/migrate"
              # Release the lock even if the work fails.
              trap 'curl -fsS -X DELETE "$LOCKSIDECAR_URL/locks/migrate"' EXIT
              echo "migrating"
              sleep 2
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

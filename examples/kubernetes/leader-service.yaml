# A Service that routes only to the leader. Every replica is ready, so rollouts
# complete. The replica that acquires the lock points the Service at itself.
apiVersion: v1
kind: Service
metadata:
  name: primary
spec:
  # The leader sets the selector. Declaring one here would make GitOps tools revert it.
  ports:
    - {name: http, port: 80, targetPort: 8080}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: primary
---
# This role can patch every pod in its namespace. With a StatefulSet, select the label
# statefulset.kubernetes.io/pod-name instead, and remove the rule for pods.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: primary
rules:
  - {apiGroups: [""], resources: [services], resourceNames: [primary], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: primary
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: primary}
subjects:
  - {kind: ServiceAccount, name: primary}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: primary
spec:
  replicas: 2
  selector:
    matchLabels: {app: primary}
  template:
    metadata:
      labels: {app: primary, locksidecar.io/inject: "true"}
      annotations:
        locksidecar.io/bin: "true" # mounts the locksidecar binary
        locksidecar.io/metric-keys: leader/primary # the key below, or the standby raises LocksidecarLongWait
    spec:
      serviceAccountName: primary
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: app
          image: curlimages/curl:8.17.0 # replace with your image
          command: [/opt/locksidecar/locksidecar, exec, --background-wait, 0s, leader/primary, --]
          args:
            - sh
            - -ec
            - |
              account=/var/run/secrets/kubernetes.io/serviceaccount
              patch() {
                echo "Authorization: Bearer $(cat $account/token)" |
                  curl -fsS -o /dev/null --max-time 5 --retry 3 --cacert $account/ca.crt -H @- \
                    -X PATCH -H 'Content-Type: application/merge-patch+json' -d "$2" \
                    "https://kubernetes.default.svc/api/v1/namespaces/$(cat $account/namespace)/$1"
              }
              # The label is unique, so the Service never selects a former leader too.
              labels='{"app": "primary", "leader-token": "'$LOCK_FENCING_TOKEN'"}'
              patch "pods/$HOSTNAME" '{"metadata": {"labels": '"$labels"'}}'
              # Repeating the patch restores the selector of a recreated Service. exec stops the loop.
              while :; do
                patch services/primary '{"spec": {"selector": '"$labels"'}}' || true
                sleep 5
              done &

              # Replace sleep with your server on port 8080; see docs/before-production.md.
              echo "leading with fencing token $LOCK_FENCING_TOKEN"
              exec sleep infinity # your program replaces the shell, so that it receives SIGTERM
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}

# One workload of each kind that the example does not have, and a Redis with a password.
resources:
  - workloads.yaml
components:
  - ../../../kustomize/locksidecar
configMapGenerator:
  - name: locksidecar
    literals:
      - LOCKSIDECAR_REDIS_ADDRS=protected:6379
      - LOCKSIDECAR_REDIS_PASSWORD_FILE=/etc/locksidecar/redis/password
secretGenerator:
  - name: locksidecar
    literals: [password=e2e]
images:
  - {name: ghcr.io/locksidecar/locksidecar, newName: locksidecar, newTag: dev}

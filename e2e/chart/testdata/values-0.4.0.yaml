# The defaults of chart version 0.4.0, which helm upgrade --reuse-values keeps.
image:
  repository: ghcr.io/locksidecar/locksidecar
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []
commonLabels: {}
injector:
  enabled: true
  apiVersion: v1
  namespaceSelector: {}
  allowAsDependency: false
guard:
  enabled: true
  advice: [Warn, Audit]
store:
  type: redis
  kubernetes:
    namespaces: []
    serviceAccounts: []
    leaseNamespace: ""
    otherLeases: []
    createRBAC: true
  postgres:
    existingSecret: ""
    urlKey: url
    passwordKey: ""
    listenURLKey: ""
    tlsSecret: ""
    schema: ""
redis:
  mode: single
  addresses: []
  db: 0
  minReplicas: 0
  restartGuard: ""
  existingSecret: ""
  usernameKey: ""
  passwordKey: password
  sentinel:
    master: ""
    usernameKey: ""
    passwordKey: ""
  tls:
    enabled: false
    existingSecret: ""
    caKey: ca.crt
    certKey: ""
    keyKey: ""
    serverName: ""
    verifyCAOnly: false
stores: {}
locks:
  keyPrefix: "lock:"
  ttl: 30s
  maxHold: ""
  metricKeys: []
  state:
    enabled: false
    sizeLimit: 16Mi
termination:
  mode: ""
  grace: ""
  drain: false
api:
  port: 5625
admin:
  port: 5626
  logLevel: info
  logFormat: json
probes:
  startup:
    enabled: true
    waitForRedis: false
    periodSeconds: 1
    timeoutSeconds: 1
    failureThreshold: 30
  readiness:
    enabled: false
    periodSeconds: 5
    timeoutSeconds: 2
    failureThreshold: 3
  liveness:
    enabled: false
    periodSeconds: 10
    timeoutSeconds: 5
    failureThreshold: 6
resources:
  profile: burstable
  burstable:
    requests: {cpu: 10m, memory: 24Mi}
    limits: {memory: 128Mi}
  guaranteed:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {cpu: 100m, memory: 64Mi}
securityContext:
  runAsUser: 65532
  runAsGroup: 65532
binVolume: emptyDir
metrics:
  podMonitor:
    enabled: false
    namespace: ""
    interval: 30s
    labels: {}
  prometheusRule:
    enabled: false
    namespace: ""
    labels: {}
  dashboard:
    enabled: false
    namespace: ""
    labels:
      grafana_dashboard: "1"
extraEnv: {}

# Set these values under the dependency's name or alias. They have the same
# meaning and defaults as in the locksidecar chart, whose README documents them.

# native: an init container with restartPolicy: Always (Kubernetes 1.29 or later).
# classic: a regular container.
form: native

image:
  repository: ghcr.io/locksidecar/locksidecar
  tag: "" # default: the chart's appVersion
  digest: ""
  pullPolicy: IfNotPresent

store:
  type: redis
  kubernetes:
    namespaces: []
    serviceAccounts: []
    leaseNamespace: "" # default: the release's namespace; $(POD_NAMESPACE) for each pod's own
    otherLeases: []
    createRBAC: true
  postgres:
    existingSecret: ""
    urlKey: url
    passwordKey: ""
    listenURLKey: ""
    tlsSecret: ""
    schema: ""
  etcd:
    addresses: []
    existingSecret: ""
    usernameKey: ""
    passwordKey: password
    tls:
      enabled: false
      existingSecret: ""
      caKey: ca.crt
      certKey: ""
      keyKey: ""
  zookeeper:
    addresses: []
    existingSecret: ""
    usernameKey: ""
    passwordKey: password
    tls:
      enabled: false
      existingSecret: ""
      caKey: ca.crt
      certKey: ""
      keyKey: ""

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

locks:
  keyPrefix: "lock:"
  ttl: 30s
  maxHold: ""
  metricKeys: []
  state:
    enabled: false
    sizeLimit: 16Mi

termination:
  mode: "" # default: guarded if native, release if classic
  grace: "" # default: 1500ms if native, 25s if classic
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

# Adds the volume for locksidecar.binMount.
bin: false
binVolume: emptyDir

# A volume of the pod to mount at /etc/locksidecar/volume, and the file in it that has the store's password.
volume: ""
passwordFile: ""

extraEnv: {}

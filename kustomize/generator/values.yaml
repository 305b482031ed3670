locksidecar:
  bin: true
  redis:
    addresses: [unused] # the user's ConfigMap has the address
    existingSecret: locksidecar

# The sidecar's variables that the component sets. A ConfigMap cannot override
# them, so the list omits every setting for which the binary's default is right.
fixedEnv:
  - POD_NAMESPACE
  - POD_NAME
  - LOCKSIDECAR_SHUTDOWN_MODE
  - LOCKSIDECAR_ADMIN_LISTEN

# The supported kinds, by the path of their pod template.
workloads:
  spec.template: [Deployment, StatefulSet, DaemonSet, Job]
  spec.jobTemplate.spec.template: [CronJob]

# How many containers and init containers of a pod can use $(LOCKSIDECAR_URL) in their variables.
containersWithURLFirst: 8

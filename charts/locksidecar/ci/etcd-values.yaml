store:
  type: etcd
  etcd:
    addresses: ["etcd-0.etcd:2379", "etcd-1.etcd:2379", "etcd-2.etcd:2379"]
    existingSecret: redis
    usernameKey: user
    tls:
      existingSecret: redis-tls

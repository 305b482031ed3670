store:
  type: zookeeper
  zookeeper:
    addresses: ["zk-0.zk:2181", "zk-1.zk:2181", "zk-2.zk:2181/apps/locks"]
    existingSecret: zookeeper
    usernameKey: user
    tls:
      existingSecret: zookeeper-tls
      certKey: tls.crt
      keyKey: tls.key

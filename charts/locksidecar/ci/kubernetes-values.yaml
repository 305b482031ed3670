store:
  type: kubernetes
  kubernetes:
    namespaces: [shop]
    serviceAccounts: [orders/worker]
    otherLeases: [shop-controller]

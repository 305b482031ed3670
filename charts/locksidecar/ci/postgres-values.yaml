store:
  type: postgres
  postgres:
    existingSecret: locksidecar-database
    passwordKey: password
    listenURLKey: listen-url
    tlsSecret: database-ca
    schema: locks

import locksidecar

with locksidecar.Client().lock("installed", wait=30) as lock:
    print("held", lock.fencing_token)

# Its name stands in for the first subject of a RoleBinding that has none. It is not part of the output.
apiVersion: locksidecar.io/v1
kind: PlaceholderSubject
metadata: {name: accounts}

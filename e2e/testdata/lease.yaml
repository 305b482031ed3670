# A Lease of another program.
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: scheduler}
spec: {holderIdentity: scheduler-0}

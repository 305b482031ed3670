# Generated from kustomize/generator by make generate. Do not edit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: "locksidecar-locks-only", labels: {}}
spec:
  failurePolicy: Fail
  matchConstraints:
    matchPolicy: Equivalent
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: "default"}}
    objectSelector: {}
    resourceRules: [{apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [leases], scope: Namespaced}]
  variables:
    - name: accounts
      expression: '[]'
    - name: other_leases
      expression: '[]'
    - name: is_subject
      expression: request.userInfo.username in variables.accounts || request.userInfo.?groups.orValue([]).exists(g, g in variables.accounts)
    # The stored Lease decides, so that adding the label to another program's Lease does not help.
    - name: lease
      expression: "(oldObject == null ? object : oldObject).metadata"
    - name: is_lock
      expression: >-
        "locksidecar.io/lock" in variables.lease.?labels.orValue({}) || variables.lease.name.startsWith("lock-")
  validations:
    # A permission for all namespaces cannot come from the Role, so the account keeps it.
    - expression: >-
        !variables.is_subject || variables.is_lock || variables.lease.name in variables.other_leases ||
        authorizer.group("coordination.k8s.io").resource("leases").name(variables.lease.name).check(request.operation.lowerAscii()).allowed()
      reason: Forbidden
      messageExpression: >-
        request.userInfo.username + " may change only locksidecar's Leases in the namespace " + request.namespace +
        "; to allow " + variables.lease.name + ", add it to this policy's variable other_leases"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: "locksidecar-locks-only", labels: {}}
spec: {policyName: "locksidecar-locks-only", validationActions: [Deny]}

apiVersion: v1
kind: Namespace
metadata:
  name: default
  annotations: {k8s.ovn.org/acl-logging: '{"deny": "alert", "allow": "notice"}'}

# In the namespace demo, only web servers can reach databases on the network of network.yaml. Each node's
# ovn-controller logs what the namespace's policies drop and allow: see docs/guides/policies.md#log-what-policies-drop-and-allow.
apiVersion: v1
kind: Namespace
metadata:
  name: demo
  annotations:
    k8s.ovn.org/acl-logging: '{"deny": "alert", "allow": "notice"}'
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: db
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/policy-for: lan
spec:
  podSelector:
    matchLabels: {app: db}
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels: {app: web}
    ports:
    - {protocol: TCP, port: 5432}

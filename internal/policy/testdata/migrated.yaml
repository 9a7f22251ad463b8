apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: p
  namespace: ns
  labels: {network: dual-stack, pods: migrated}
  annotations: {k8s.v1.cni.cncf.io/policy-for: "net"}
spec:
  podSelector: {}
  ingress:
  - ports: [{port: http}, {port: 22}, {port: 5000, endPort: 5010}, {protocol: UDP, port: 53}]
  egress:
  - to: [{podSelector: {}}]

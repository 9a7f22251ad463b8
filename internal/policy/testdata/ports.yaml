apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: p
  namespace: ns
  annotations: {k8s.v1.cni.cncf.io/policy-for: "net"}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  ingress:
  - ports: [{port: 80}]
  - ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}, {port: 80}, {port: 80}]
  - ports: [{protocol: SCTP}]
  - ports: [{protocol: UDP}, {protocol: UDP, port: 53}]
  - ports: [{}]
  egress:
  - ports: [{port: 1024, endPort: 2048}]
  - ports: [{port: 1024, endPort: 2048}, {port: 80}, {port: 443, endPort: 443}, {port: 22}]
  - ports: [{protocol: UDP, port: 1, endPort: 65535}]

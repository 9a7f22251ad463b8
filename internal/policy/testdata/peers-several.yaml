apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: p
  namespace: ns
  annotations: {k8s.v1.cni.cncf.io/policy-for: "net"}
spec:
  podSelector: {}
  ingress:
  - from:
    - podSelector: {matchLabels: {app: web}}
    - podSelector: {matchLabels: {app: web}}
    - namespaceSelector: {}
    - ipBlock: {cidr: 192.0.2.0/24}
    - ipBlock: {cidr: 10.0.0.0/8}

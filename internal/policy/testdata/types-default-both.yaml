apiVersion: k8s.cni.cncf.io/v1beta2
kind: MultiNetworkPolicy
metadata:
  name: p
  namespace: ns
  annotations: {k8s.v1.cni.cncf.io/policy-for: "net"}
spec:
  podSelector: {}
  ingress: [{from: []}]
  egress: [{ports: []}]

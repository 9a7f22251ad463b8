apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: p
  namespace: ns
  labels: {network: dual-stack}
  annotations: {k8s.v1.cni.cncf.io/policy-for: "net"}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
  - ports: [{port: 80}]
  - from:
    - podSelector: {matchLabels: {app: web}}
    - ipBlock: {cidr: 10.0.0.0/8}
    - ipBlock: {cidr: "2001:db8::/32", except: ["2001:db8:8000::/33"]}
  - from: [{ipBlock: {cidr: "2001:db8::/32"}}]

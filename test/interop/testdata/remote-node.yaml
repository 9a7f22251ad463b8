apiVersion: v1
kind: Node
metadata:
  name: node2
  annotations:
    k8s.ovn.org/zone-name: node2
    k8s.ovn.org/node-chassis-id: 6f1c2d0e-8a34-4b57-9c21-3e5d7a90b402
    k8s.ovn.org/node-encap-ips: '["172.31.0.2"]'
    k8s.ovn.org/node-primary-ifaddr: '{"ipv4": "172.31.0.2/24"}'

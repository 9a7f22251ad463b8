# A layer2 network whose pods get their addresses from the DHCP server 10.2.0.2. Only node1 and node2 are on the
# physical network. See docs/guides/layer2.md for what the physical network must provide.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: blue
  namespace: demo
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "blue", "type": "ovn-dhcp",
     "topology": "layer2", "subnets": "10.50.0.0/24", "physicalNetworkName": "physnet",
     "ipam": {"type": "dhcp", "relay": {
       "server": "10.2.0.2", "address": "10.1.192.50/24", "nextHop": "10.1.192.1", "nodes": ["node1", "node2"]}}}
---
apiVersion: v1
kind: Pod
metadata:
  name: blue-web
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/networks: blue
spec:
  containers:
  - {name: app, image: "busybox:1", command: [sleep, infinity]}

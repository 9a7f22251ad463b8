apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: blue, namespace: default}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "blue", "type": "ovn-dhcp", "netAttachDefName": "default/blue",
     "topology": "layer2", "subnets": "10.50.0.0/24", "physicalNetworkName": "physnet",
     "ipam": {"type": "dhcp", "relay": {"server": "10.2.0.2", "address": "10.1.192.50/24", "nextHop": "10.1.192.1", "nodes": ["node1"]}}}

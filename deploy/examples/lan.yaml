# The network "lan" for pods in the namespace default: what is behind the nodes' bridge mapping "physnet", untagged.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: lan
  namespace: default
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "lan", "type": "ovn-dhcp",
     "topology": "localnet", "role": "secondary", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}

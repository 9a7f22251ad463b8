# The network "lan" attaches pods of the namespace demo to the physical network "physnet", without a VLAN tag.
# Like the other examples, it needs that namespace: kubectl create namespace demo
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: lan
  namespace: demo
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "lan", "type": "ovn-dhcp",
     "topology": "localnet", "role": "secondary", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}

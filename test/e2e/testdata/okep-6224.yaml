# The two examples of OVN-Kubernetes' OKEP-6224, with exactly its fields. The OKEP shows only the configuration of the NAD.
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: localnet-dhcp-ipam
spec:
  namespaceSelector:
    matchLabels:
      localnet: "true"
  network:
    topology: Localnet
    localnet:
      role: Secondary
      physicalNetworkName: physnet
      ipam:
        mode: DHCP
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: localnet-dhcp
spec:
  config: |
    {
      "cniVersion": "1.0.0",
      "name": "localnet-dhcp",
      "type": "ovn-k8s-cni-overlay",
      "topology": "localnet",
      "role": "secondary",
      "physicalNetworkName": "physnet",
      "ipam": { "type": "dhcp" }
    }

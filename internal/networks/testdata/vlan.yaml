apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: cameras
  uid: 7c1f0000-0000-0000-0000-000000000002
  annotations:
    ovn-dhcp-ipam/learn: all
spec:
  namespaceSelector: {}
  network:
    topology: Localnet
    localnet:
      role: Secondary
      physicalNetworkName: plant-floor
      ipam: {mode: DHCP}
      mtu: 9000
      vlan: {mode: Access, access: {id: 310}}

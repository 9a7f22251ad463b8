apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: machines
  uid: 7c1f0000-0000-0000-0000-000000000003
  annotations:
    ovn-dhcp-ipam/answer: ovn
    ovn-dhcp-ipam/borrow-vf: never
    ovn-dhcp-ipam/guest-client-id: mac
spec:
  namespaceSelector: {}
  network:
    topology: Localnet
    localnet: {role: Secondary, physicalNetworkName: plant-floor, ipam: {mode: DHCP}}

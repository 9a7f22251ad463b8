apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: cameras
  uid: 11111111-2222-3333-4444-555555555555
  annotations: {ovn-dhcp-ipam/ipv6: auto}
spec:
  namespaceSelector: {}
  network:
    topology: Localnet
    localnet:
      role: Secondary
      physicalNetworkName: plant-floor
      ipam: {mode: DHCP}

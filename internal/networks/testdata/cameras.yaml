apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: cameras
  uid: 7c1f0000-0000-0000-0000-000000000001
  labels:
    use: cameras
  annotations:
    note: hall two
    k8s.ovn.org/something: of a program
spec:
  namespaceSelector: {matchLabels: {floor: two}}
  network:
    topology: Localnet
    localnet: {role: Secondary, physicalNetworkName: plant-floor, ipam: {mode: DHCP}}

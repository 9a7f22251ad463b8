# The network of lan.yaml as a ClusterUserDefinedNetwork, for a cluster without OVN-Kubernetes.
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: lan
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: demo}
  network:
    topology: Localnet
    localnet:
      role: Secondary
      physicalNetworkName: physnet
      ipam: {mode: DHCP}

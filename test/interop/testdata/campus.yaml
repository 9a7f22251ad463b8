# A DHCP network of OVN-Kubernetes, on the physical network of our network lan.
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata: {name: campus, labels: {qos: "yes"}}
spec:
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: default}}
  network:
    topology: Localnet
    localnet: {role: Secondary, physicalNetworkName: physnet, ipam: {mode: DHCP}}

# The network "lan" without IPv4, and a pod that gets its addresses as your routers advertise.
# If you already have a network "lan", choose another name, because this definition would cut off the IPv4 traffic of its pods.
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: lan
  annotations:
    ovn-dhcp-ipam/ipv4: "off"
    ovn-dhcp-ipam/ipv6: auto
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: demo}
  network:
    topology: Localnet
    localnet:
      role: Secondary
      physicalNetworkName: physnet
      ipam: {mode: DHCP}
---
apiVersion: v1
kind: Pod
metadata:
  name: web
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/networks: lan
spec:
  containers:
  - {name: app, image: "busybox:1", command: [sleep, infinity]}

# A range outside the DHCP server's pool on the network of lan.yaml, and a pod with a static address from it.
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: static}
spec:
  network: {networkAttachmentDefinition: demo/lan}
  namespaces: [demo]
  ranges:
  - {addresses: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, dns: [10.1.192.1]}
---
apiVersion: v1
kind: Pod
metadata:
  name: ledger
  namespace: demo
  labels: {app: ledger}
  annotations:
    k8s.v1.cni.cncf.io/networks: lan
    ovn-dhcp-ipam/static-addresses: '{"lan": "10.1.192.20"}'
spec:
  containers:
  - {name: app, image: "busybox:1", command: [sleep, infinity]}

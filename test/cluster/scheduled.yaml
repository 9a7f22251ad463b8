# A network that names its resource, and pods that request it and would rather be on different nodes.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: spread
  annotations: {k8s.v1.cni.cncf.io/resourceName: ovn-dhcp-ipam.io/physnet.untagged}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "spread", "type": "ovn-k8s-cni-overlay", "netAttachDefName": "default/spread",
     "topology": "localnet", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: spread
spec:
  replicas: 0
  selector:
    matchLabels: {app: spread}
  template:
    metadata:
      labels: {app: spread}
      annotations: {k8s.v1.cni.cncf.io/networks: spread}
    spec:
      terminationGracePeriodSeconds: 1
      topologySpreadConstraints:
      - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: spread}}}
      containers:
      - {name: sleep, image: "busybox:1", resources: {limits: {ovn-dhcp-ipam.io/physnet.untagged: 1}}}

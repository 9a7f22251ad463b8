apiVersion: v1
kind: Namespace
metadata: {name: team}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: lan, namespace: team}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "lan", "type": "ovn-k8s-cni-overlay", "netAttachDefName": "team/lan", "topology": "layer2"}
---
apiVersion: v1
kind: Pod
metadata: {name: p, namespace: team, annotations: {k8s.v1.cni.cncf.io/networks: lan}}
spec:
  nodeName: node1
  containers: [{name: c, image: none}]

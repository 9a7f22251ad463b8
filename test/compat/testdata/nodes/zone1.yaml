apiVersion: v1
kind: Node
metadata:
  name: node1
  annotations: {k8s.ovn.org/node-id: "2"}
status:
  conditions: [{type: Ready, status: "True"}]

apiVersion: v1
kind: Node
metadata:
  name: node2
  annotations: {k8s.ovn.org/node-id: "3"}
status:
  conditions: [{type: Ready, status: "True"}]

# The API server logs the node daemons' writes, so that tests can count them.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Metadata
  users: ["system:serviceaccount:ovn-dhcp-ipam:ovn-dhcp-ipam-node"]
  verbs: [create, update, patch, delete]

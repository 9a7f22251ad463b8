# What status, trace and trace --to read for the users of a namespace. Nobody has this role until an
# administrator gives it with a RoleBinding. It can't ask the daemons, which would be power over all workloads.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-view
rules:
- apiGroups: [""]
  resources: [pods, events]
  verbs: [get, list, watch]
# The namespace's labels, by which policies select it.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions, multi-networkpolicies]
  verbs: [get, list]

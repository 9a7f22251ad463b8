# What a program needs that embeds the controller with package informersource.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: embed
rules:
- apiGroups: [""]
  resources: [nodes, namespaces]
  verbs: [list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch]
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [get, list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [networkqoses]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies/status]
  verbs: [patch]
- apiGroups: [k8s.ovn.org]
  resources: [networkqoses/status]
  verbs: [patch]
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]

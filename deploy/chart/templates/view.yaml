{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
# This role lets the users of a namespace run "kubectl ovn-dhcp status" and "trace" there. Kubernetes adds its rules to the roles view,
# edit and admin, so it must only read, and never Secrets. It doesn't include pods/exec on the daemons, which would give power over all workloads.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-view
  {{- include "ovn-dhcp-ipam.metadata" (list $ (dict "labels" (dict "rbac.authorization.k8s.io/aggregate-to-view" "true"))) }}
rules:
- apiGroups: [""]
  resources: [pods, events]
  verbs: [get, list, watch]
# "trace --to" reads the namespace's labels, because policies select namespaces by label.
- apiGroups: [""]
  resources: [namespaces]
  verbs: [get]
# Bound in the daemons' namespace, the role also shows why Kubernetes doesn't create their pods.
- apiGroups: [apps]
  resources: [daemonsets, deployments]
  verbs: [get, list]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions, multi-networkpolicies]
  verbs: [get, list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [networkqoses]
  verbs: [get, list, watch]
{{- if .Values.vmLabelPrefixes }}
# The kubectl plugin evaluates the same selectors as the controller, so it needs the labels of VirtualMachines too.
- apiGroups: [kubevirt.io]
  resources: [virtualmachines]
  verbs: [get]
{{- end }}
---
# This role lets the users of a namespace write its policies. It is not a part of the role edit, because its holders can also
# delete or widen the policies that an administrator has put into the namespace. Nobody has it until an administrator binds it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-edit-policies
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
{{- end }}

{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
# This role lets the users of a namespace run "kubectl ovn-dhcp status" and "trace" there. Nobody has the role until an administrator
# creates a RoleBinding. The role doesn't include pods/exec on the daemons, which would give power over all workloads.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-view
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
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
  verbs: [get, list]
{{- if .Values.vmLabelPrefixes }}
# The kubectl plugin evaluates the same selectors as the controller, so it needs the labels of VirtualMachines too.
- apiGroups: [kubevirt.io]
  resources: [virtualmachines]
  verbs: [get]
{{- end }}
{{- end }}

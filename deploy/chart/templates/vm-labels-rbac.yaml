{{- if .Values.vmLabelPrefixes }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# The controller needs these rights for its flag --vm-label-prefixes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-controller-vm-labels
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
# The controller reads the labels of VirtualMachines. It asks only for metadata, but RBAC can't limit a right to that.
- apiGroups: [kubevirt.io]
  resources: [virtualmachines]
  verbs: [get, list, watch]
# The controller notices when KubeVirt is installed.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [virtualmachines.kubevirt.io]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-controller-vm-labels
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-controller-vm-labels}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-controller, namespace: {{ quote $namespace }}}
{{- end }}

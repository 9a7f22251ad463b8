{{- if (.Values.services | default dict).enabled }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# Only the daemon for Services has this account, because whoever writes EndpointSlices can divert the traffic of any Service.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-services
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-services
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [""]
  resources: [services, pods, nodes]
  verbs: [list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch]
# The daemon reads the static address ranges, so that it publishes no address that the controller has refused.
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks]
  verbs: [list, watch]
- apiGroups: [ovn-dhcp-ipam.io]
  resources: [networkgrants]
  verbs: [list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [list, watch, create, update, delete]
# The daemon reports a Service's problems as Events.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
---
# In its own namespace, the daemon elects a leader, and reads which pod annotation the daemons use.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovn-dhcp-ipam-services
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [ovn-dhcp-ipam-services]
  verbs: [get, update]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ovn-dhcp-ipam-installation]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-services
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-services}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-services, namespace: {{ quote $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-dhcp-ipam-services
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovn-dhcp-ipam-services}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-services, namespace: {{ quote $namespace }}}
{{- end }}

{{- $form := include "ovn-dhcp-ipam.form" . }}
{{- if ne $form "dhcp" }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# The daemons' rights in the Kubernetes API. serviceaccounts.yaml has their service accounts. RBAC can't limit
# a daemon to its own objects or fields, so the policies in admission.yaml and admission-controller.yaml do that.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-node
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
# The node daemon watches the pods of its node. It also reads the other pods of a migrating VM, and before
# it releases a DHCP lease, it checks that no other pod has taken the lease over.
- apiGroups: [""]
  resources: [pods]
  verbs: [get, list, watch]
# The node daemon writes each pod's addresses into an annotation.
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
# The node daemon reads the controller's Events about a pod, and reports what happens to the pod's addresses.
- apiGroups: [""]
  resources: [events]
  verbs: [list, create]
# The node daemon reads the networks of a VM's VLAN trunk, which Multus doesn't pass to it.
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [get]
# The node daemon reads Nodes to detect OVN-Kubernetes, to check what it has written to its own Node, to count the nodes,
# and to see whether a VLAN works on another node.
- apiGroups: [""]
  resources: [nodes]
  verbs: [list, watch]
# The node daemon publishes its node's addresses, and offers networks to the scheduler as extended resources.
- apiGroups: [""]
  resources: [nodes/status]
  verbs: [patch]
# This ConfigMap records which pod annotation the daemons use.
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ovn-dhcp-ipam-installation]
  verbs: [get]
# The UID of kube-system is the default cluster ID, from which MAC addresses are derived.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
# The node daemon checks the token and the rights of each client that asks for its metrics.
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
---
# Each optional feature of the node daemon has its own roles. Turning a feature off empties its roles, because "kubectl apply" deletes no object.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-node-dra
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
{{- if include "ovn-dhcp-ipam.hasRight" (list . "dra") }}
rules:
# The node daemon looks up the PCI address of a device that a pod has got through a ResourceClaim.
- apiGroups: [resource.k8s.io]
  resources: [resourceslices]
  verbs: [list]
{{- else }}
rules: []
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-node-dra
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-node-dra}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-node, namespace: {{ quote $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-node-kubevirt
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
{{- if include "ovn-dhcp-ipam.hasRight" (list . "kubevirt") }}
rules:
# The node daemon checks that a VM really migrates to another namespace, before it hands over the VM's addresses.
- apiGroups: [kubevirt.io]
  resources: [virtualmachineinstances, virtualmachineinstancemigrations]
  verbs: [get]
{{- else }}
rules: []
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-node-kubevirt
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-node-kubevirt}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-node, namespace: {{ quote $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-node-scheduling
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
{{- if include "ovn-dhcp-ipam.hasRight" (list . "scheduling") }}
rules:
# The node daemon finds the networks that it should offer to the scheduler.
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [list, watch]
{{- else }}
rules: []
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-node-scheduling
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-node-scheduling}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-node, namespace: {{ quote $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-controller
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [""]
  resources: [pods, nodes, namespaces]
  verbs: [list, watch]
# The controller writes the guests' addresses that OVN has learned into the pods' annotation.
- apiGroups: [""]
  resources: [pods]
  verbs: [get]
- apiGroups: [""]
  resources: [pods/status]
  verbs: [patch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions, multi-networkpolicies]
  verbs: [list, watch]
- apiGroups: [k8s.ovn.org]
  resources: [networkqoses]
  verbs: [list, watch]
# The controller notices when the CRDs of policies and QoS are installed. Without this right, it polls the API's discovery.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [multi-networkpolicies.k8s.cni.cncf.io, networkqoses.k8s.ovn.org]
  verbs: [list, watch]
# The controller reports in a condition whether it has applied a policy or NetworkQoS.
- apiGroups: [k8s.cni.cncf.io]
  resources: [multi-networkpolicies/status]
  verbs: [patch]
- apiGroups: [k8s.ovn.org]
  resources: [networkqoses/status]
  verbs: [patch]
# The controller reports problems as Events.
- apiGroups: [""]
  resources: [events]
  verbs: [create, patch]
# The controller reads NetworkGrants, reports their status, and notices when their CRD is installed.
- apiGroups: [ovn-dhcp-ipam.io]
  resources: [networkgrants]
  verbs: [list, watch]
- apiGroups: [ovn-dhcp-ipam.io]
  resources: [networkgrants/status]
  verbs: [patch]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [networkgrants.ovn-dhcp-ipam.io]
  verbs: [list, watch]
---
# A daemon installs the CRD of NetworkGrant, because a CRD in the manifests would be deleted with them, along with all grants.
# Whoever may write the CRD can change all grants, so the controllers don't get this role if they run on every node (interconnect).
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-crd
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [networkgrants.ovn-dhcp-ipam.io]
  verbs: [get, create, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-crd
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-crd}
subjects:
{{- if eq $form "interconnect" }}
- {kind: ServiceAccount, name: ovn-dhcp-ipam-crd, namespace: {{ quote $namespace }}}
{{- else }}
- {kind: ServiceAccount, name: ovn-dhcp-ipam-controller, namespace: {{ quote $namespace }}}
{{- end }}
{{- if eq $form "in-place" }}
---
# With this role, the controller generates NetworkAttachmentDefinitions from ClusterUserDefinedNetworks.
# A controller with --networks=false doesn't need the role, so only the form in-place has it.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-controller-networks
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks, userdefinednetworks]
  verbs: [list, watch]
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames: [clusteruserdefinednetworks.k8s.ovn.org]
  verbs: [list, watch]
- apiGroups: [k8s.cni.cncf.io]
  resources: [network-attachment-definitions]
  verbs: [get, create, update, delete]
# The controller adds and removes its finalizer, and uses get to confirm that a network was deleted.
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks]
  verbs: [get, patch]
# Some clusters require this right for an owner reference with blockOwnerDeletion.
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks/finalizers]
  verbs: [update]
# The controller reports each network's state in its conditions.
- apiGroups: [k8s.ovn.org]
  resources: [clusteruserdefinednetworks/status, userdefinednetworks/status]
  verbs: [patch]
# The controller creates these CRDs if they are missing.
- apiGroups: [apiextensions.k8s.io]
  resources: [customresourcedefinitions]
  resourceNames:
  - clusteruserdefinednetworks.k8s.ovn.org
  - multi-networkpolicies.k8s.cni.cncf.io
  - networkqoses.k8s.ovn.org
  - userdefinednetworks.k8s.ovn.org
  verbs: [get, create, patch]
{{- end }}
---
# This role is bound only in the daemons' namespace. The controllers use Lease objects to elect a leader, and to share the addresses of
# imported VMs, stored DHCP leases and conditions. The ConfigMap records which pod annotation the daemons use.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-controller-leader
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, delete]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [create]
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [ovn-dhcp-ipam-installation]
  verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-node
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-node}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-node, namespace: {{ quote $namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-controller
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-controller}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-controller, namespace: {{ quote $namespace }}}
{{- if eq $form "in-place" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-controller-networks
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-controller-networks}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-controller, namespace: {{ quote $namespace }}}
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-dhcp-ipam-controller-leader
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-controller-leader}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-controller, namespace: {{ quote $namespace }}}
---
# This role is bound only in the daemons' namespace. Each node publishes the results of its VLAN tests in a Lease object,
# and admission.yaml keeps it from writing the Leases of others.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-node-tests
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
{{- if include "ovn-dhcp-ipam.hasRight" (list . "scheduling") }}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [list, watch, create, patch, delete]
{{- else }}
rules: []
{{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-dhcp-ipam-node-tests
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-node-tests}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-node, namespace: {{ quote $namespace }}}
{{- end }}

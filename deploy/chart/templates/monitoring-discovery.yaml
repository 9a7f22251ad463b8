{{- $kubePrometheus := "monitoring/prometheus-k8s" }}
{{- $account := dig "prometheusServiceAccount" $kubePrometheus .Values.AsMap }}
{{- /* OpenShift has no kube-prometheus, and any of its users could create a project and an account of these names. */}}
{{- $anyoneMayHaveIt := and .Values.securityContextConstraints (eq $account $kubePrometheus) }}
{{- if and .Values.monitoring $account (not $anyoneMayHaveIt) }}
# kube-prometheus lets its Prometheus find targets only in the namespaces default, kube-system and monitoring.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovn-dhcp-ipam-prometheus
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [""]
  resources: [endpoints, pods, services]
  verbs: [get, list, watch]
- apiGroups: [discovery.k8s.io]
  resources: [endpointslices]
  verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: ovn-dhcp-ipam-prometheus
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovn-dhcp-ipam-prometheus}
subjects:
- {kind: ServiceAccount, name: {{ base $account | quote }}, namespace: {{ dir $account | quote }}}
{{- end }}

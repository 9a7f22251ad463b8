{{- $account := dig "prometheusServiceAccount" "monitoring/prometheus-k8s" .Values.AsMap }}
{{- if and .Values.monitoring $account }}
# kube-prometheus lets its Prometheus find targets only in the namespaces default, kube-system and monitoring.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: ovn-dhcp-ipam-prometheus
  namespace: {{ quote .Release.Namespace }}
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
  namespace: {{ quote .Release.Namespace }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ovn-dhcp-ipam-prometheus}
subjects:
- {kind: ServiceAccount, name: {{ base $account | quote }}, namespace: {{ dir $account | quote }}}
{{- end }}

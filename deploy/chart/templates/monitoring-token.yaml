{{- if .Values.monitoring }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# Prometheus sends the token of this account to the node daemons. A monitor can't use the file with Prometheus' own
# token, because OpenShift's user workload monitoring rejects monitors that name files.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-metrics
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
automountServiceAccountToken: false
---
# Kubernetes puts the token into this Secret.
apiVersion: v1
kind: Secret
metadata:
  name: ovn-dhcp-ipam-metrics
  namespace: {{ quote $namespace }}
  {{- include "ovn-dhcp-ipam.metadata" (list $ (dict "annotations" (dict "kubernetes.io/service-account.name" "ovn-dhcp-ipam-metrics"))) }}
type: kubernetes.io/service-account-token
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: ovn-dhcp-ipam-metrics
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: ovn-dhcp-ipam-metrics
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ovn-dhcp-ipam-metrics}
subjects:
- {kind: ServiceAccount, name: ovn-dhcp-ipam-metrics, namespace: {{ quote $namespace }}}
{{- end }}

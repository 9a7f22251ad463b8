{{- if .Values.securityContextConstraints }}
{{- $constraints := dict "ovn-dhcp-ipam-node" "privileged" }}
{{- if eq (include "ovn-dhcp-ipam.form" .) "interconnect" }}
{{- $_ := set $constraints "ovn-dhcp-ipam-controller" "privileged" }}
{{- $_ := set $constraints "ovn-dhcp-ipam-crd" "nonroot-v2" }}
{{- else if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- $_ := set $constraints "ovn-dhcp-ipam-controller" "nonroot-v2" }}
{{- end }}
{{- if (.Values.services | default dict).enabled }}
{{- $_ := set $constraints "ovn-dhcp-ipam-services" "nonroot-v2" }}
{{- end }}
{{- range $account, $constraint := $constraints }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $account }}-scc
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
rules:
- apiGroups: [security.openshift.io]
  resources: [securitycontextconstraints]
  resourceNames: [{{ $constraint }}]
  verbs: [use]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $account }}-scc
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $account }}-scc}
subjects:
- {kind: ServiceAccount, name: {{ $account }}, namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}}
{{- end }}
{{- end }}

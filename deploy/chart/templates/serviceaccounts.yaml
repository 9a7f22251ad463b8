{{- if or (ne (include "ovn-dhcp-ipam.form" .) "dhcp") .Values.securityContextConstraints }}
# rbac.yaml has the rights of these accounts.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-node
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
{{- end }}
{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
{{- end }}

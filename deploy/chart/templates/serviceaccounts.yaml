{{- if or (ne .Values.overlay "dhcp") .Values.securityContextConstraints }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-node
  namespace: {{ quote .Release.Namespace }}
{{- end }}
{{- if ne .Values.overlay "dhcp" }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: {{ quote .Release.Namespace }}
{{- end }}

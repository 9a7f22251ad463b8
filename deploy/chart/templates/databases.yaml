{{- if .Values.databases.northbound }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: ovn-databases
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
data:
  OVN_NB_DB: {{ quote .Values.databases.northbound }}
  {{- with .Values.databases.southbound }}
  OVN_SB_DB: {{ quote . }}
  {{- end }}
{{- end }}

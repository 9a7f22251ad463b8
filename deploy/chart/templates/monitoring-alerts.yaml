{{- if .Values.monitoring }}
{{- /* The alerts are in a file that is no template, because Helm must not expand Prometheus' templates in them. */}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: ovn-dhcp-ipam
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $ (dict "labels" .Values.monitorLabels)) }}
spec:
  {{- .Files.Get "files/alerts.yaml" | replace "namespace: ovn-dhcp-ipam}" (printf "namespace: %q}" (include "ovn-dhcp-ipam.namespace" $)) | nindent 2 }}
{{- end }}

{{- if .Values.monitoring }}
# The node daemons use the hosts' network, so they serve their metrics over HTTPS, and only to clients that may get /metrics
# in the Kubernetes API, such as the account ovn-dhcp-ipam-metrics. The daemons' certificates are
# self-signed, like the kubelet's, unless you supply one: see docs/operations/prometheus.md.
apiVersion: v1
kind: Service
metadata:
  name: ovn-dhcp-ipam-node
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $ (dict "labels" (dict "app.kubernetes.io/name" "ovn-dhcp-ipam-node"))) }}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: ovn-dhcp-ipam-node}
  ports:
  - {name: metrics, port: 9412}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: ovn-dhcp-ipam-node
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $ (dict "labels" .Values.monitorLabels)) }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: ovn-dhcp-ipam-node}
  endpoints:
  - port: metrics
    scheme: https
    {{- with .Values.metricsCertificate }}
    tlsConfig:
      ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      serverName: ovn-dhcp-ipam-node.{{ include "ovn-dhcp-ipam.namespace" $ }}.svc
    {{- else }}
    tlsConfig: {insecureSkipVerify: true}
    {{- end }}
    authorization:
      credentials: {name: ovn-dhcp-ipam-metrics, key: token}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: ovn-dhcp-ipam-controller
  namespace: {{ include "ovn-dhcp-ipam.namespace" $ | quote }}
  {{- include "ovn-dhcp-ipam.metadata" (list $ (dict "labels" .Values.monitorLabels)) }}
spec:
  selector:
    matchExpressions:
    - {key: app.kubernetes.io/name, operator: In, values: [ovn-dhcp-ipam-controller, ovn-dhcp-ipam-crd, ovn-dhcp-ipam-services]}
  podMetricsEndpoints:
  - port: metrics
{{- end }}

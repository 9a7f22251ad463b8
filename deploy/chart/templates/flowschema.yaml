{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# No pod on a DHCP network starts while the API server keeps the daemons waiting. Without this FlowSchema, the daemons would share the
# priority level workload-low with the service accounts of all tenants. OpenShift has a similar FlowSchema for OVN-Kubernetes.
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: ovn-dhcp-ipam
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  priorityLevelConfiguration: {name: system}
  matchingPrecedence: 500
  distinguisherMethod: {type: ByUser}
  rules:
  - subjects:
    - kind: ServiceAccount
      serviceAccount: {name: ovn-dhcp-ipam-node, namespace: {{ quote $namespace }}}
    - kind: ServiceAccount
      serviceAccount: {name: ovn-dhcp-ipam-controller, namespace: {{ quote $namespace }}}
    resourceRules:
    - {verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}
    nonResourceRules:
    - {verbs: ["*"], nonResourceURLs: ["*"]}
{{- end }}

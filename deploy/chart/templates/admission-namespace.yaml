{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# The manifests include the daemons' namespace, so "kubectl delete" would take the Leases with it that reserve the addresses of
# imported VMs. Only a namespace with the label is kept. Helm needs no label, because it never deletes a release's namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-namespace
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [namespaces]}
    objectSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote $namespace }}, ovn-dhcp-ipam/keep: "true"}
  validations:
  - expression: has(oldObject.metadata.deletionTimestamp)
    reason: Forbidden
    message: >-
      the namespace stays, because it holds the installation's settings and any address reservations of imported VMs;
      a "kubectl delete" of the manifests also removes this protection, so don't repeat that command if you need them;
      to delete those too, first run "kubectl label namespace {{ $namespace }} ovn-dhcp-ipam/keep-" (docs/operations/maintenance.md#removal)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-namespace
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-namespace
  validationActions: [Deny]
{{- end }}

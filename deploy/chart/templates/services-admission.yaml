{{- if (.Values.services | default dict).enabled }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# RBAC can't keep the daemon for Services from changing the EndpointSlices of other programs, or from imitating the controller's Lease objects, so this policy does.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-services
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [discovery.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [endpointslices]}
    - {apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [leases]}
  matchConditions:
  - name: writer
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-services"
  validations:
  - expression: >-
      request.resource.resource == "leases" || [object, oldObject].all(slice, slice == null ||
      slice.metadata.?labels[?"endpointslice.kubernetes.io/managed-by"].orValue("") == "ovn-dhcp-ipam")
    message: ovn-dhcp-ipam writes only EndpointSlices with the label endpointslice.kubernetes.io/managed-by=ovn-dhcp-ipam
  - expression: request.resource.resource != "leases" || object.metadata.name == "ovn-dhcp-ipam-services"
    message: the services command of ovn-dhcp-ipam creates only the Lease of its leader election
  - expression: >-
      request.resource.resource != "leases" ||
      object.metadata.?labels.orValue({}).all(k, !k.startsWith("ovn-dhcp-ipam/") && !k.contains(".ovn-dhcp-ipam.io/"))
    message: the Lease of the services command can't have the labels of the other daemons' Leases
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-services
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-services
  validationActions: [Deny]
{{- end }}

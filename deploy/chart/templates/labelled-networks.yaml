{{- if include "ovn-dhcp-ipam.isBeside" . }}
# ovn-dhcp-ipam serves the ClusterUserDefinedNetworks with the label ovn-dhcp-ipam/serve=true. This policy keeps OVN-Kubernetes from serving such
# a network, even if the cluster can't change the plugin type in its NetworkAttachmentDefinitions. It also keeps a network from changing plugins under its pods.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-labelled-networks
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions: [{key: ovn-dhcp-ipam/serve, operator: Exists}]
    resourceRules:
    - {apiGroups: [k8s.cni.cncf.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [network-attachment-definitions]}
    - {apiGroups: [k8s.ovn.org], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [clusteruserdefinednetworks, userdefinednetworks]}
  matchConditions:
  # A webhook can add the label to the request that removes a finalizer. OVN-Kubernetes removes that of a NetworkAttachmentDefinition
  # before it deletes the object.
  - name: not-a-deletion
    expression: >-
      oldObject == null || request.resource.group == "k8s.ovn.org" && !has(oldObject.metadata.deletionTimestamp) ||
      oldObject.metadata.?finalizers.orValue([]).all(name, name in object.metadata.?finalizers.orValue([]))
  variables:
  - name: label
    expression: object.metadata.?labels[?"ovn-dhcp-ipam/serve"].orValue("false")
  - name: oldLabel
    expression: 'oldObject == null ? "false" : oldObject.metadata.?labels[?"ovn-dhcp-ipam/serve"].orValue("false")'
  - name: config
    expression: object.?spec.?config.orValue("")
  validations:
  - expression: variables.label in ["true", "false", variables.oldLabel]
    messageExpression: '"label ovn-dhcp-ipam/serve: " + strings.quote(variables.label) + " must be true or false, in lower case"'
  - expression: oldObject == null || (variables.label == "true") == (variables.oldLabel == "true")
    message: "label ovn-dhcp-ipam/serve can't change: delete the network and its pods, and create it again"
  - expression: >-
      variables.label != "true" || oldObject != null || request.resource.group != "k8s.ovn.org" ||
      object.spec.?network.?localnet.?ipam.?mode.orValue("") in ["DHCP", "Disabled"]
    message: label ovn-dhcp-ipam/serve is for a ClusterUserDefinedNetwork with topology Localnet, and ipam.mode DHCP or Disabled
  - expression: >-
      variables.label != "true" || !variables.config.contains('"ovn-k8s-cni-overlay"') ||
      oldObject != null && variables.config == oldObject.?spec.?config.orValue("")
    message: >-
      the label ovn-dhcp-ipam/serve needs the type ovn-dhcp. For a ClusterUserDefinedNetwork, run "helm upgrade" for ovn-dhcp-ipam with
      labelledNetworks=true, once the cluster has MutatingAdmissionPolicy (Kubernetes 1.36). Or write a NetworkAttachmentDefinition of that type
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-labelled-networks
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-labelled-networks
  validationActions: [Deny]
{{- end }}

{{- $api := include "ovn-dhcp-ipam.mutatingPolicyAPI" . }}
{{- if and .Values.labelledNetworks (include "ovn-dhcp-ipam.isBeside" .) $api }}
# OVN-Kubernetes copies a ClusterUserDefinedNetwork's labels and annotations to its NetworkAttachmentDefinitions. If one has the label
# ovn-dhcp-ipam/serve, this policy sets its plugin type and DHCP settings. The policy relies on OVN-Kubernetes writing compact JSON with sorted keys.
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-labelled-networks
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector:
      matchLabels: {ovn-dhcp-ipam/serve: "true"}
    resourceRules:
    - {apiGroups: [k8s.cni.cncf.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [network-attachment-definitions]}
  matchConditions:
  - name: generated
    expression: >-
      object.metadata.?labels[?"k8s.ovn.org/user-defined-network"].hasValue() &&
      object.?spec.?config.orValue("").contains('"type":"ovn-k8s-cni-overlay"')
  # A network that existed before this policy is left alone, because OVN-Kubernetes may already serve pods on it.
  - name: new-or-ours
    expression: oldObject == null || oldObject.?spec.?config.orValue("").contains('"type":"ovn-dhcp"')
  variables:
  - name: annotations
    expression: object.metadata.?annotations.orValue({})
  - name: ipam
    expression: >-
      [["answer", "answer"], ["borrow-vf", "borrowVF"], ["guest-client-id", "guestClientID"], ["ipv4", "ipv4"], ["ipv6", "ipv6"], ["release", "release"]]
      .filter(field, "ovn-dhcp-ipam/" + field[0] in variables.annotations)
      .map(field, ',"' + field[1] + '":' + strings.quote(variables.annotations["ovn-dhcp-ipam/" + field[0]]))
      .join()
  - name: start
    expression: >-
      variables.annotations[?"ovn-dhcp-ipam/start-without-lease"]
      .optMap(value, ',"startWithoutLease":' + (value in ["true", "false"] ? string(value) : strings.quote(value))).orValue("")
  - name: learn
    expression: variables.annotations[?"ovn-dhcp-ipam/learn"].optMap(value, ',"learn":' + strings.quote(value)).orValue("")
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >-
        [JSONPatch{op: "replace", path: "/spec/config", value: object.spec.config
        .replace('"ipam":{"type":"dhcp"},', "")
        .replace('"type":"ovn-k8s-cni-overlay"', '"type":"ovn-dhcp","ipam":{"type":"dhcp"' + variables.ipam + variables.start + "}" + variables.learn)}]
---
apiVersion: {{ $api }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-labelled-networks
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-labelled-networks
{{- end }}

{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# RBAC can only give the controller access to all objects of a kind. The policies in this file limit the controller to its own objects.
#
# The first policy keeps the controller from writing or imitating the Lease objects of the node daemons, which are in the same namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-controller-leases
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [leases]}
  matchConditions:
  - name: controller
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"
  validations:
  - expression: >-
      (object == null ? oldObject : object).metadata.name.matches(
      "^(ovn-dhcp-ipam-controller|network-grant-status|(ovn-dhcp-ipam-controller|adopted|conditions|stored-lease|stored-leases-of-zone)-.+)$")
    message: a controller writes only the Leases of its elections and records
  - expression: object == null || object.metadata.?labels.orValue({}).all(k, !k.contains(".ovn-dhcp-ipam.io/"))
    message: the Lease of a controller can't have the labels of the nodes' Leases
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-controller-leases
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-controller-leases
  validationActions: [Deny]
---
# The first controller records in this ConfigMap which pod annotation the daemons use. Because the record decides what the daemons may write,
# a controller must not change it later.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-controller-settings
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [configmaps]}
  matchConditions:
  - name: controller
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"
  variables:
  # The chart value annotationKey. If it is set, the controller may replace the recorded annotation with it.
  - name: configuredKey
    expression: '"{{ include "ovn-dhcp-ipam.annotationKey" . }}"'
  {{- include "ovn-dhcp-ipam.metadataChanges" . | nindent 2 }}
  - name: old
    expression: 'oldObject == null ? dyn({}) : dyn(oldObject)'
  - name: data
    expression: '[variables.old.?data.orValue({}), object.?data.orValue({})]'
  - name: keys
    expression: variables.data.map(data, data[?"annotation-key"].orValue(""))
  validations:
  - expression: object.metadata.name == "ovn-dhcp-ipam-installation"
    message: a controller writes only the ConfigMap ovn-dhcp-ipam-installation
  # The controller must not set an owner: if that owner didn't exist, Kubernetes would delete the ConfigMap, and the controller could record another annotation.
  - expression: >-
      variables.data.all(data, data.all(k, k == "annotation-key" || variables.data.all(other, k in other && other[k] == data[k]))) &&
      object.?binaryData == variables.old.?binaryData && object.?immutable == variables.old.?immutable &&
      (oldObject == null ? [2, 3] : [0, 1, 2, 3]).all(i, size(variables.changed[i]) == 0)
    message: of this ConfigMap only annotation-key may be changed
  - expression: >-
      variables.keys[1] in ["k8s.ovn.org/pod-networks", "ovn-dhcp-ipam/pod-networks"] &&
      (variables.keys[0] == "" || variables.keys[1] in [variables.keys[0], variables.configuredKey])
    message: >-
      a controller can't replace the recorded key; set the chart value annotationKey, or edit annotation-key in this ConfigMap
      (see docs/installation/ovn-kubernetes.md of ovn-dhcp-ipam)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-controller-settings
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-controller-settings
  validationActions: [Deny]
---
# A NetworkAttachmentDefinition can run any CNI plugin as root on a node, so the controller writes only those that it generates.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-controller-nads
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [k8s.cni.cncf.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [network-attachment-definitions]}
  matchConditions:
  - name: controller
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"
  variables:
  # The allowed values of the controller's flag --plugin-type. If you use another type, add it here.
  - name: pluginTypes
    {{- with include "ovn-dhcp-ipam.flagValue" (list .Values.controller.args "--plugin-type") }}
    expression: '[{{ quote . }}]'
    {{- else }}
    expression: '["ovn-k8s-cni-overlay", "ovn-dhcp"]'
    {{- end }}
  # Kubernetes doesn't store the update that removes the last finalizer of a deleted object, so it doesn't matter what a webhook has put into it.
  - name: isStored
    expression: >-
      object != null && !(oldObject != null && has(oldObject.metadata.deletionTimestamp) && size(object.metadata.?finalizers.orValue([])) == 0 &&
      oldObject.metadata.?finalizers.orValue([]) == ["k8s.ovn.org/user-defined-network-protection"])
  - name: config
    expression: object.?spec.?config.orValue("")
  # CEL can't parse JSON, but the controller writes the configuration without spaces. This expression removes each known field with its value,
  # so that only the plugin type, the IPAM type and any unknown fields remain.
  - name: rest
    expression: >-
      variables.config.findAll(r'"(answer|borrowVF|cniVersion|guestClientID|ipv4|ipv6|learn|macSecurityMode|mtu|name|netAttachDefName|' +
      r'physicalNetworkName|release|role|startWithoutLease|topology|vlanID)":("([^"\\]|\\.)*"|[0-9]+|true)|"[^"]*"|[^,]')
      .filter(token, !token.matches('^"[^"]*":')).join()
  validations:
  # A NetworkAttachmentDefinition that was restored from a backup has no owner, so the policy recognizes it by its label.
  - expression: >-
      (variables.isStored ? [object, oldObject] : [oldObject]).all(nad, nad == null || (has(nad.metadata.ownerReferences) ?
      nad.metadata.ownerReferences.exists(owner, owner.kind == "ClusterUserDefinedNetwork" && owner.name == nad.metadata.name) :
      "k8s.ovn.org/user-defined-network" in nad.metadata.?labels.orValue({})))
    message: the controller writes only the NetworkAttachmentDefinitions of ClusterUserDefinedNetworks
  - expression: >-
      !variables.isStored || has(object.metadata.ownerReferences) || oldObject != null && object.?spec == oldObject.?spec
    message: the controller configures only the NetworkAttachmentDefinitions of ClusterUserDefinedNetworks that own them
  - expression: >-
      !variables.isStored || oldObject != null && object.?spec == oldObject.?spec ||
      variables.pluginTypes.exists(plugin, variables.rest == '{"ipam":{"type":"dhcp"}"type":"' + plugin + '"}')
    messageExpression: '"the controller writes only DHCP networks of the plugin type " + variables.pluginTypes.join(" or ")'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-controller-nads
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-controller-nads
  validationActions: [Deny]
---
# The controller may change only its finalizer in a ClusterUserDefinedNetwork, because the namespace selector and the annotations
# decide who gets the network's VLAN and static addresses.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-controller-finalizer
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [k8s.ovn.org], apiVersions: [v1], operations: [UPDATE], resources: [clusteruserdefinednetworks]}
  matchConditions:
  - name: controller
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"
  # Kubernetes doesn't store the update that removes the last finalizer of a deleted object, so it doesn't matter what a webhook has put into it.
  - name: stored
    expression: >-
      !(has(oldObject.metadata.deletionTimestamp) && size(object.metadata.?finalizers.orValue([])) == 0 &&
      oldObject.metadata.?finalizers.orValue([]) == ["k8s.ovn.org/user-defined-network-protection"])
  variables:
  {{- include "ovn-dhcp-ipam.metadataChanges" . | nindent 2 }}
  validations:
  - expression: >-
      object.spec == oldObject.spec && variables.changed[2].all(name, name == "k8s.ovn.org/user-defined-network-protection") &&
      [0, 1, 3].all(i, size(variables.changed[i]) == 0)
    message: of a network the controller changes only its own finalizer
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-controller-finalizer
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-controller-finalizer
  validationActions: [Deny]
---
# The daemons must not change a CRD's owner or conversion webhook. If the owner didn't exist, Kubernetes would delete the CRD and all
# of its objects, and a conversion webhook could rewrite the objects.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-crds
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [apiextensions.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [customresourcedefinitions]}
  matchConditions:
  - name: installers
    expression: >-
      request.userInfo.username in [
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller",
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-crd"]
  variables:
  {{- include "ovn-dhcp-ipam.metadataChanges" . | nindent 2 }}
  validations:
  - expression: >-
      size(variables.changed[3]) == 0 &&
      dyn(object).spec.?conversion.?webhook == (oldObject == null ? optional.none() : dyn(oldObject).spec.?conversion.?webhook)
    message: ovn-dhcp-ipam changes neither the owner nor the conversion webhook of a CRD
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-crds
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-crds
  validationActions: [Deny]
{{- end }}

{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
{{- $namespace := include "ovn-dhcp-ipam.namespace" . }}
# The controller programs OVN from the pod annotation k8s.ovn.org/pod-networks or ovn-dhcp-ipam/pod-networks.
# RBAC can't restrict who writes a single annotation, so the first three policies in this file do.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-daemons
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods, pods/*]}
  matchConditions:
  - name: daemons
    expression: >-
      request.userInfo.username in [
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-node",
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"]
  variables:
  # These accounts may annotate the pods of all nodes. The other accounts may annotate only the pods of their own node.
  - name: everywhere
    {{- if eq (include "ovn-dhcp-ipam.form" .) "interconnect" }}
    expression: '[]'
    {{- else }}
    expression: '["system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"]'
    {{- end }}
  # Further annotations that the node daemon may write.
  - name: nodeKeys
    expression: '[{{ if include "ovn-dhcp-ipam.updatesNetworkStatus" . }}"k8s.v1.cni.cncf.io/network-status"{{ end }}]'
  - name: keys
    expression: >-
      ["k8s.ovn.org/pod-networks", "ovn-dhcp-ipam/pod-networks"] +
      (request.userInfo.username.endsWith(":ovn-dhcp-ipam-node") ? variables.nodeKeys : [])
  {{- include "ovn-dhcp-ipam.metadataChanges" . | nindent 2 }}
  validations:
  - expression: request.operation == "UPDATE" && request.?subResource.orValue("") == "status"
    message: the daemons of ovn-dhcp-ipam change nothing of a pod but an annotation, by its status
  - expression: >-
      request.userInfo.username in variables.everywhere ||
      request.userInfo.?extra["authentication.kubernetes.io/node-name"].orValue([]) == [object.spec.?nodeName.orValue("")]
    message: the pod is on another node than the daemon, or the daemon's token names no node
  - expression: variables.changed[1].all(k, k in variables.keys)
    messageExpression: '"of the annotations only " + variables.keys.join(" and ") + " may be changed"'
  - expression: object.?status == oldObject.?status && size(variables.changed[0]) == 0 && size(variables.changed[2]) == 0
    message: neither status nor labels nor finalizers may be changed
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-daemons
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-daemons
  validationActions: [Deny]
---
# This policy keeps the daemons from writing the annotation that is not the installation's. OVN-Kubernetes keeps each
# pod's primary network in k8s.ovn.org/pod-networks.
#
# Never give a policy a ConfigMap or another built-in kind as its parameter: every aggregated API server would have to list all
# objects of that kind, and stays unready if it may not.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-recorded-key
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [pods/status]}
  matchConditions:
  - name: daemons
    expression: >-
      request.userInfo.username in [
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-node",
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"]
  variables:
  # The installation's annotation, or "" if the daemons may write both. The chart or a kustomize component sets it, and "health" reads it.
  - name: installationKey
    expression: '"{{ include "ovn-dhcp-ipam.installationKey" . }}"'
  validations:
  - expression: >-
      ["k8s.ovn.org/pod-networks", "ovn-dhcp-ipam/pod-networks"].all(key, variables.installationKey in ["", key] ||
      object.metadata.?annotations[?key] == oldObject.metadata.?annotations[?key])
    messageExpression: >-
      "the manifests let the daemons write only the annotation " + variables.installationKey + ", but this daemon uses the other one. " +
      "Set the chart value annotationKey to that one. With kustomize, the component shared-annotation allows k8s.ovn.org/pod-networks " +
      "(see docs/installation/ovn-kubernetes.md#the-annotations-key of ovn-dhcp-ipam)"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-recorded-key
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-recorded-key
  validationActions: [Deny]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-annotation
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    # Bindings are included, because Kubernetes copies a binding's annotations to the pod.
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods, pods/status, pods/binding, bindings]}
  matchConditions:
  - name: not-the-daemons
    expression: >-
      !(request.userInfo.username in [
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-node",
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller"])
  # Kubernetes doesn't store the update that removes the last finalizer of a deleted pod, but removes the pod.
  - name: stored
    expression: oldObject == null || oldObject.metadata.?deletionGracePeriodSeconds.orValue(1) != 0 || size(object.metadata.?finalizers.orValue([])) > 0
  variables:
  # As in the policy ovn-dhcp-ipam-recorded-key.
  - name: installationKey
    expression: '"{{ include "ovn-dhcp-ipam.installationKey" . }}"'
  - name: changed
    expression: >-
      ["k8s.ovn.org/pod-networks", "ovn-dhcp-ipam/pod-networks"].filter(key,
      object.metadata.?annotations[?key].orValue("") !=
      (oldObject == null ? "" : oldObject.metadata.?annotations[?key].orValue("")))
  # This policy must never reject OVN-Kubernetes, whatever its service account is called. So it also recognizes OVN-Kubernetes by
  # its behavior: it writes a JSON object through the pod's status, and it may patch the status of all Nodes, which no tenant may.
  - name: ovnKubernetes
    expression: >-
      request.?subResource.orValue("") == "status" && (
      request.userInfo.groups.exists(group, group in
      ["system:ovn-nodes", "system:serviceaccounts:ovn-kubernetes", "system:serviceaccounts:openshift-ovn-kubernetes"]) ||
      object.metadata.?annotations[?"k8s.ovn.org/pod-networks"].orValue("").startsWith("{") &&
      !("system:nodes" in request.userInfo.groups) &&
      authorizer.group("").resource("nodes").subresource("status").check("patch").allowed())
  validations:
  # If the daemons have their own annotation, a restored or copied pod of OVN-Kubernetes may keep that of OVN-Kubernetes. It must not
  # name DHCP, even by JSON's escapes, because the kubectl plugin reads both annotations.
  - expression: >-
      request.operation != "CREATE" || variables.changed.all(key, key == "k8s.ovn.org/pod-networks" &&
      variables.installationKey == "ovn-dhcp-ipam/pod-networks" && !object.metadata.annotations[key].matches(r'(?i)dhcp|\\'))
    messageExpression: >-
      "a new pod can't have the annotation " + variables.changed.join(" or ") + ", which the network's daemons alone write. " +
      "Remove it from the manifest of a copied or restored pod. Velero needs a resource modifier for that; " +
      "kubectl debug --copy-to needs --keep-annotations=false, which also drops the pod's secondary networks " +
      "(see docs/operations/maintenance.md#backup of ovn-dhcp-ipam)"
  - expression: >-
      request.operation == "CREATE" || !("ovn-dhcp-ipam/pod-networks" in variables.changed)
    message: the annotation ovn-dhcp-ipam/pod-networks is written by the daemons of ovn-dhcp-ipam alone
  - expression: >-
      request.operation == "CREATE" || !("k8s.ovn.org/pod-networks" in variables.changed) || variables.ovnKubernetes
    message: the annotation k8s.ovn.org/pod-networks is written by OVN-Kubernetes and the daemons of ovn-dhcp-ipam alone
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-annotation
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-annotation
  validationActions: [Deny]
---
# A node daemon may write its own Node's addresses and its extended resources for scheduling, and nothing else in any Node.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-nodes
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE], resources: [nodes/status]}
  matchConditions:
  - name: node-daemon
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-node"
  variables:
  - name: scheduling
    expression: '{{ include "ovn-dhcp-ipam.hasRight" (list . "scheduling") | default "false" }}'
  {{- include "ovn-dhcp-ipam.metadataChanges" . | nindent 2 }}
  # As maps, the two statuses can be compared in all fields, including those of later Kubernetes versions.
  - name: statuses
    expression: '[dyn(oldObject.status), dyn(object.status)]'
  validations:
  - expression: request.userInfo.?extra["authentication.kubernetes.io/node-name"].orValue([]) == [object.metadata.name]
    message: the daemon runs on another node, or its token names no node
  - expression: >-
      variables.changed[1].all(k, k == "ovn-dhcp-ipam/network-resources" ||
      k == "ovn-dhcp-ipam/node-addresses" && variables.after.?annotations[?k].hasValue())
    message: of the annotations only ovn-dhcp-ipam/node-addresses and ovn-dhcp-ipam/network-resources may be changed
  # A Node can still have these labels from v0.7.0, and the node daemon removes them.
  - expression: variables.changed[0].all(k, k.startsWith("answered.ovn-dhcp-ipam.io/") || k.startsWith("asks.ovn-dhcp-ipam.io/"))
    message: of the labels only answered.ovn-dhcp-ipam.io/* and asks.ovn-dhcp-ipam.io/* may be changed
  - expression: >-
      variables.statuses.all(status, status.all(field, field in ["capacity", "allocatable"] ?
      status[field].all(k, k.startsWith("ovn-dhcp-ipam.io/") ||
      variables.statuses.all(other, field in other && k in other[field] && other[field][k] == status[field][k])) :
      variables.statuses.all(other, field in other && other[field] == status[field])))
    message: of the status only the resources ovn-dhcp-ipam.io/* may be changed
  - expression: size(variables.changed[2]) == 0 && size(variables.changed[3]) == 0
    message: neither finalizers nor owners may be changed
  - expression: >-
      variables.scheduling || size(variables.changed[0]) == 0 && object.status == oldObject.status &&
      !("ovn-dhcp-ipam/network-resources" in variables.changed[1])
    message: the rights for scheduling are turned off, so only the annotation ovn-dhcp-ipam/node-addresses may be changed
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-nodes
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-nodes
  validationActions: [Deny]
---
# A node daemon may write only its own Lease object. That Lease can't have the names or labels by which the controllers find their Leases.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-node-tests
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE, UPDATE, DELETE], resources: [leases]}
  matchConditions:
  - name: node-daemon
    expression: request.userInfo.username == "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-node"
  variables:
  {{- include "ovn-dhcp-ipam.metadataChanges" . | nindent 2 }}
  validations:
  - expression: >-
      request.userInfo.?extra["authentication.kubernetes.io/node-name"].orValue([]).exists(node,
      "network-tests-" + node == (object == null ? oldObject : object).metadata.name)
    message: a node daemon writes only the Lease network-tests-NODE of its own node
  - expression: object == null || object.metadata.?labels.orValue({}).all(k, !k.startsWith("ovn-dhcp-ipam"))
    message: the Lease of a node can't have the labels of the controllers' records
  - expression: >-
      object == null || size(variables.changed[2]) == 0 &&
      object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == "Node" && "network-tests-" + owner.name == object.metadata.name) &&
      variables.changed[3].all(owner, !(owner in variables.after.ownerReferences) ||
      owner.kind == "Node" && "network-tests-" + owner.name == object.metadata.name)
    message: the Lease of a node must have that Node as an owner, and the daemon may add no other owner and change no finalizer
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-node-tests
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-node-tests
  validationActions: [Deny]
---
# An Event names the program that wrote it. No account may pose as another program, or change the Events of one.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-events
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [events]}
  matchConditions:
  - name: daemons
    expression: >-
      request.userInfo.username in [
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-node",
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-controller",
      "system:serviceaccount:{{ $namespace }}:ovn-dhcp-ipam-services"]
  variables:
  - name: account
    expression: request.userInfo.username.split(":")[3]
  validations:
  - expression: >-
      [object, oldObject].all(event, event == null ||
      event.?source.?component.orValue("") == variables.account && event.?reportingComponent.orValue("") in ["", variables.account])
    messageExpression: '"this account writes only Events whose source is " + variables.account'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-events
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-events
  validationActions: [Deny]
---
# No implementation applies a MultiNetworkPolicy that names no network, so its author would rely on a policy that blocks nothing.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-policy-for
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [k8s.cni.cncf.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [multi-networkpolicies]}
  matchConditions:
  # A stored policy that already names no network can still be edited, and can lose its finalizers.
  - name: new-or-in-use
    expression: oldObject == null || oldObject.metadata.?annotations[?"k8s.v1.cni.cncf.io/policy-for"].orValue("").matches(r'[^,\s]')
  validations:
  - expression: object.metadata.?annotations[?"k8s.v1.cni.cncf.io/policy-for"].orValue("").matches(r'[^,\s]')
    message: >-
      a MultiNetworkPolicy blocks nothing unless its annotation k8s.v1.cni.cncf.io/policy-for names at least one NetworkAttachmentDefinition
      (see docs/guides/policies.md of ovn-dhcp-ipam)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-policy-for
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-policy-for
  validationActions: [Deny]
{{- end }}

{{- if ne (include "ovn-dhcp-ipam.form" .) "dhcp" }}
# The daemons know a virtual machine's pod and a migration's target by KubeVirt's labels and annotations. A guest runs its own DHCP
# client, and a target inherits its source's networks and accepts replies on its connections. So no tenant may write these marks.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-vm-pods
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods, pods/status]}
  matchConditions:
  # Kubernetes doesn't store the update that removes the last finalizer of a deleted pod, but removes the pod.
  - name: stored
    expression: oldObject == null || oldObject.metadata.?deletionGracePeriodSeconds.orValue(1) != 0 || size(object.metadata.?finalizers.orValue([])) > 0
  variables:
  - name: labels
    expression: '[oldObject, object].map(pod, pod == null ? dyn({}) : pod.metadata.?labels.orValue({}))'
  - name: annotations
    expression: '[oldObject, object].map(pod, pod == null ? dyn({}) : pod.metadata.?annotations.orValue({}))'
  # The marks before and after the request. A pod that merely has a VM's name as a label, and selects no network, counts as having none.
  - name: marks
    expression: >-
      [0, 1].map(i,
      variables.labels[i][?"kubevirt.io"].orValue("") == "virt-launcher" ||
      "vm.kubevirt.io/name" in variables.labels[i] && ("kubevirt.io/migrationJobUID" in variables.labels[i] ||
      ["k8s.v1.cni.cncf.io/networks", "v1.multus-cni.io/default-network"].exists(key, key in variables.annotations[i])) ?
      ["kubevirt.io", "vm.kubevirt.io/name", "kubevirt.io/migrationJobUID", "kubevirt.io/nodeName"].map(key,
      variables.labels[i][?key].orValue("")) +
      ["kubevirt.io/domain", "kubevirt.io/create-migration-target", "kubevirt.io/migration-target-ready-timestamp"].map(key,
      variables.annotations[i][?key].orValue("")) : [])
  # A pod keeps its interfaces when its owner removes the network selection, so an existing pod may not get the name at all.
  - name: getsName
    expression: oldObject != null && variables.labels.map(labels, "vm.kubevirt.io/name" in labels) == [false, true]
  # In whichever namespace virt-controller runs, it has this right. The roles admin and edit lack it, with or without KubeVirt.
  # A kubelet mirrors the static pods of its node's administrator.
  - name: trusted
    expression: >-
      oldObject == null && "system:nodes" in request.userInfo.groups && "kubernetes.io/config.mirror" in variables.annotations[1] ||
      authorizer.group("kubevirt.io").resource("virtualmachineinstances").subresource("finalizers").namespace(request.namespace).check("update").allowed()
  validations:
  - expression: variables.marks[0] == variables.marks[1] && !variables.getsName || variables.trusted
    message: >-
      only KubeVirt or an administrator may mark a pod as that of a virtual machine, with the label kubevirt.io=virt-launcher or
      vm.kubevirt.io/name, or change the labels and annotations that KubeVirt has given it. If the pod is no virtual machine, remove those labels.
      Otherwise it takes the right to update virtualmachineinstances/finalizers (see docs/operations/security.md#pods-that-imitate-a-vm of ovn-dhcp-ipam)
  # virt-controller copies all labels and annotations of a tenant's VirtualMachineExport to a pod.
  - expression: >-
      oldObject != null || size(variables.marks[1]) == 0 ||
      !object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == "VirtualMachineExport")
    message: >-
      the pod of a VirtualMachineExport would count as that of a virtual machine. Remove the labels kubevirt.io=virt-launcher and
      vm.kubevirt.io/name from the VirtualMachineExport
---
# Either of two labels marks a pod, and a selector can't say "or". With two bindings, the API server evaluates the policy for no other pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-vm-pods
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-vm-pods
  validationActions: [Deny]
  matchResources:
    objectSelector:
      matchExpressions: [{key: vm.kubevirt.io/name, operator: Exists}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-vm-pods-without-name
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-vm-pods
  validationActions: [Deny]
  matchResources:
    objectSelector:
      matchLabels: {kubevirt.io: virt-launcher}
      matchExpressions: [{key: vm.kubevirt.io/name, operator: DoesNotExist}]
---
# A pod gets all labels of its VirtualMachineInstance. KubeVirt never gives an instance the label of a migration's target, and refuses
# it from users. But it accepts what virt-controller has copied from a tenant's object, such as a VirtualMachineInstanceReplicaSet.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: ovn-dhcp-ipam-vm-instances
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  failurePolicy: Fail
  matchConstraints:
    objectSelector:
      matchExpressions: [{key: kubevirt.io/migrationJobUID, operator: Exists}]
    resourceRules:
    - {apiGroups: [kubevirt.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [virtualmachineinstances]}
  validations:
  - expression: oldObject != null && "kubevirt.io/migrationJobUID" in oldObject.metadata.?labels.orValue({})
    message: >-
      the label kubevirt.io/migrationJobUID would make the virtual machine's pod count as the target of a migration. Remove it from the template
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: ovn-dhcp-ipam-vm-instances
  {{- include "ovn-dhcp-ipam.metadata" (list $) }}
spec:
  policyName: ovn-dhcp-ipam-vm-instances
  validationActions: [Deny]
{{- end }}

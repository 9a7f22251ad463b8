# A policy and a QoS that are for OVN-Kubernetes' network campus and for our network lan.
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: db
  annotations: {k8s.v1.cni.cncf.io/policy-for: "lan,campus"}
spec:
  podSelector: {matchLabels: {app: db}}
  policyTypes: [Ingress]
  ingress:
  - from: [{podSelector: {matchLabels: {app: web}}}]
---
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: web}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector:
      namespaceSelector: {}
      networkSelector: {matchLabels: {qos: "yes"}}
  podSelector: {matchLabels: {app: web}}
  priority: 10
  egress:
  - dscp: 46
    classifier:
      to: [{podSelector: {matchLabels: {app: db}}}]

apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: q, namespace: ns}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {matchLabels: {qos: "yes"}}}
  podSelector: {matchLabels: {app: web}}
  priority: 100
  egress:
  - {dscp: 0, bandwidth: {rate: 2000}}
  - {dscp: 10, bandwidth: {rate: 2000, burst: 4294967295}}

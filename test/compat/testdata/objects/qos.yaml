apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: web, namespace: default}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}
  podSelector: {matchLabels: {app: web}}
  priority: 10
  egress:
  - dscp: 46
    bandwidth: {rate: 20000, burst: 2000}
    classifier:
      to: [{podSelector: {matchLabels: {app: db}}}]

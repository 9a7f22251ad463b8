apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: q, namespace: ns, labels: {network: dual-stack}}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {matchLabels: {qos: "yes"}}}
  podSelector: {matchLabels: {app: web}}
  priority: 2
  egress:
  - dscp: 46
  - dscp: 10
    classifier: {to: [{ipBlock: {cidr: "2001:db8::/32"}}], ports: [{protocol: TCP, port: 80}]}

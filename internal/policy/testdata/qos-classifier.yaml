apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: q, namespace: ns}
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {matchLabels: {qos: "yes"}}}
  priority: 7
  egress:
  - dscp: 46
    classifier:
      to:
      - podSelector: {matchLabels: {app: db}}
      - namespaceSelector: {matchLabels: {team: a}}
      - {namespaceSelector: {}, podSelector: {}}
      - ipBlock: {cidr: 10.0.0.0/8, except: [10.0.0.0/9]}
  - dscp: 20
    classifier:
      ports: [{protocol: TCP, port: 80}, {protocol: TCP, port: 443}, {protocol: UDP}]
  - dscp: 30
    classifier:
      to: [{ipBlock: {cidr: 0.0.0.0/0}}]
      ports: [{protocol: UDP, port: 53}]
  - dscp: 40
    classifier:
      to: [{ipBlock: {cidr: 10.0.0.0/8, except: [10.0.0.0/9, 10.128.0.0/9]}}]

# On the networks with the selected label, the packets from the telephones to outside hosts are marked
# for expedited forwarding (RFC 3246), and backups are limited to 20 Mbit/s.
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata:
  name: telephones
  namespace: demo
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector:
      namespaceSelector: {}
      networkSelector:
        matchLabels:
          tenant: blue
  podSelector:
    matchLabels:
      app: telephone
  priority: 10
  egress:
  - dscp: 46
    classifier:
      to:
      - ipBlock:
          cidr: 192.0.2.0/24
      ports:
      - protocol: UDP
---
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata:
  name: backups
  namespace: demo
spec:
  networkSelectors:
  - networkSelectionType: NetworkAttachmentDefinitions
    networkAttachmentDefinitionSelector:
      namespaceSelector: {}
      networkSelector:
        matchLabels:
          tenant: blue
  podSelector:
    matchLabels:
      app: backup
  priority: 10
  egress:
  - dscp: 8
    bandwidth:
      rate: 20000
      burst: 2000

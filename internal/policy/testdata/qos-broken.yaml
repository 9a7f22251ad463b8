apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {name: q, namespace: ns}
spec:
  networkSelectors:
  - {networkSelectionType: PrimaryUserDefinedNetworks, primaryUserDefinedNetworkSelector: {namespaceSelector: {}}}
  priority: 101
  egress:
  - {bandwidth: {burst: 5}}

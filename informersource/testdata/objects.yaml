Pod:
  apiVersion: v1
  metadata:
    namespace: default
    name: web
    managedFields: [{manager: kubectl}]
    annotations:
      k8s.ovn.org/pod-networks: '{"default/lan":{"ip_addresses":["192.0.2.7/24"],"mac_address":"0a:58:c0:00:02:07","ipam_mode":"dhcp"}}'
  spec: {nodeName: n1, containers: [{name: app, ports: [{name: metrics, containerPort: 9090}]}]}
Node:
  apiVersion: v1
  metadata:
    name: n1
    annotations: {k8s.ovn.org/node-chassis-id: chassis-1}
  status:
    conditions: [{type: DiskPressure, status: "False"}, {type: Ready, status: "True"}]
Namespace:
  apiVersion: v1
  metadata:
    name: default
    labels: {team: a}
    managedFields: [{manager: kubectl}]
  status: {phase: Active}
NetworkAttachmentDefinition:
  apiVersion: k8s.cni.cncf.io/v1
  metadata: {namespace: default, name: lan}
  spec:
    config: '{"cniVersion":"1.0.0","name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"default/lan","topology":"localnet","ipam":{"type":"dhcp"}}'
MultiNetworkPolicy:
  apiVersion: k8s.cni.cncf.io/v1beta1
  metadata:
    namespace: default
    name: isolate
    annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
  spec:
    podSelector: {}
    egress: []
    ingress:
    - {from: [], ports: [{port: 8080}, {port: metrics}]}
    - {from: [{podSelector: {}}, {namespaceSelector: {matchLabels: {team: a}}}], ports: []}
NetworkQoS:
  apiVersion: k8s.ovn.org/v1alpha1
  metadata: {namespace: default, name: mark}
  spec:
    networkSelectors:
    - networkSelectionType: NetworkAttachmentDefinitions
      networkAttachmentDefinitionSelector: {namespaceSelector: {matchLabels: {team: a}}, networkSelector: {}}
    priority: 0
    egress:
    - {dscp: 0}
    - {dscp: 10, bandwidth: {rate: 4294967295}, classifier: {ports: [{port: 5060}, {protocol: UDP}]}}

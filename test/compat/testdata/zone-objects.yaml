# The objects of stored-zones.txtar. Together the grants have every field of v0.5.0.
apiVersion: v1
kind: List
items:
- apiVersion: ovn-dhcp-ipam.io/v1alpha1
  kind: NetworkGrant
  metadata: {name: static}
  spec:
    network: {networkAttachmentDefinition: default/lan, name: lan}
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: default}
      matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [default]}]
    ranges:
    - {addresses: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1, dns: [10.1.192.1]}
- apiVersion: ovn-dhcp-ipam.io/v1alpha1
  kind: NetworkGrant
  metadata: {name: imported}
  spec:
    network: {networkAttachmentDefinition: default/imported}
    namespaces: [default]
    ranges:
    - {addresses: 10.1.192.50-10.1.192.59, subnet: 10.1.192.0/24, gateway: 10.1.192.1}
    adoption: {enabled: true, addressesPerNIC: 2, addressesPerNamespace: 5, keepFor: 90d}
- apiVersion: ovn-dhcp-ipam.io/v1alpha1
  kind: NetworkGrant
  metadata: {name: appliances}
  spec:
    network: {name: lan}
    namespaces: [default]
    subnets: [10.1.192.0/24]
    privileges: {routedPrefixes: [10.2.0.0/16], stations: 3, roles: [DHCPServer, DHCPRelay, IPv6Router]}
- apiVersion: ovn-dhcp-ipam.io/v1alpha1
  kind: NetworkGrant
  metadata: {name: vrrp}
  spec:
    network: {name: vrrp}
    namespaces: [default]
    ranges:
    - {addresses: 10.1.192.60, subnet: 10.1.192.0/24}
    privileges: {virtualMACs: ["00:00:5e:00:01:33"]}
# This grant selects no pod. TestStoredDataOfGuests has a guest in audit mode.
- apiVersion: ovn-dhcp-ipam.io/v1alpha1
  kind: NetworkGrant
  metadata: {name: audit}
  spec:
    network: {networkAttachmentDefinition: default/lan}
    namespaces: [default]
    portSecurity: Audit
    podSelector: {matchLabels: {app: legacy}}
# This grant's network doesn't exist, so its condition is false.
- apiVersion: ovn-dhcp-ipam.io/v1alpha1
  kind: NetworkGrant
  metadata: {name: waiting}
  spec:
    network: {clusterUserDefinedNetwork: later}
    namespaces: [default]
    ranges:
    - {addresses: 192.0.2.16/28, subnet: 192.0.2.0/24}
- apiVersion: k8s.cni.cncf.io/v1beta1
  kind: MultiNetworkPolicy
  metadata:
    name: guests
    namespace: default
    annotations: {k8s.v1.cni.cncf.io/policy-for: lan}
  spec:
    podSelector: {matchLabels: {kubevirt.io: virt-launcher}}
    policyTypes: [Ingress]
    ingress:
    - from: [{ipBlock: {cidr: 10.1.192.1/32}}]

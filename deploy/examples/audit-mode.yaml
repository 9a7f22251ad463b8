# The workloads with the label app=legacy may send from any address on the network of network.yaml, and
# "kubectl ovn-dhcp audit" shows what port security would drop. See docs/guides/audit-mode.md.
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: audit-legacy}
spec:
  # With network-beside-ovn-kubernetes.yaml, write {networkAttachmentDefinition: default/lan}.
  network: {clusterUserDefinedNetwork: lan}
  namespaces: [default]
  portSecurity: Audit
  podSelector:
    matchLabels: {app: legacy}

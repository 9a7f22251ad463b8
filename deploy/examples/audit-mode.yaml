# The workloads with the label app=legacy may send from any address on the network of lan.yaml, and
# "kubectl ovn-dhcp audit" shows what port security would drop. See docs/guides/audit-mode.md.
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: audit-legacy}
spec:
  network: {networkAttachmentDefinition: demo/lan}
  namespaces: [demo]
  portSecurity: Audit
  podSelector:
    matchLabels: {app: legacy}

# A virtual machine that routes between the networks "lan" and "branch", and a policy for a pod that is reached through it.
# See docs/guides/appliances.md.
#
# The router forwards packets from the branch's subnets into "lan", and packets from everywhere else into "branch".
# A cluster administrator creates the NetworkGrants, which allow these source prefixes and the branch's static addresses.
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: router-lan}
spec:
  network: {networkAttachmentDefinition: demo/lan}
  namespaces: [demo]
  subnets: [10.1.192.0/24, "2001:db8:1::/64"]
  privileges:
    routedPrefixes: [10.2.0.0/16, "2001:db8:2::/48"]
---
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: router-branch}
spec:
  network: {networkAttachmentDefinition: demo/branch}
  namespaces: [demo]
  ranges:
  - {addresses: 10.2.0.1-10.2.0.49, subnet: 10.2.0.0/24}
  - {addresses: "2001:db8:2::1-2001:db8:2::4f", subnet: "2001:db8:2::/64"}
  privileges:
    routedPrefixes: [0.0.0.0/0, "::/0"]
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: router, namespace: demo}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: router}
      annotations:
        ovn-dhcp-ipam/appliance: "true"
        ovn-dhcp-ipam/static-addresses: '{"branch": ["10.2.0.1", "2001:db8:2::1"]}'
    spec:
      evictionStrategy: LiveMigrateIfPossible
      domain:
        memory: {guest: 1Gi}
        devices: # add your disks
          interfaces:
          - {name: lan, bridge: {}}
          - {name: branch, bridge: {}}
      networks:
      - {name: lan, multus: {networkName: lan}}
      - {name: branch, multus: {networkName: branch}}
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: web
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/policy-for: lan
spec:
  podSelector:
    matchLabels: {app: web}
  policyTypes: [Ingress]
  ingress:
  - from: # the router's own addresses, but not what it forwards
    - podSelector:
        matchLabels: {app: router}
  - from: # the branch
    - ipBlock: {cidr: 10.2.0.0/24}
    - ipBlock: {cidr: "2001:db8:2::/64"}
    ports:
    - {protocol: TCP, port: 8080}

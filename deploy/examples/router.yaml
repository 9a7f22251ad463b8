# A virtual machine that routes between the networks "lan" and "branch", and a policy for a pod that is reached through it.
# See docs/guides/appliances.md.
#
# The branch's subnets are behind the router as "lan" sees it, and everything else is behind it as "branch" sees it.
# A cluster administrator grants that in the Helm values, together with the branch's static addresses:
#
# staticRanges:
# - {network: lan, routedPrefixes: [10.2.0.0/16], subnet: 10.1.192.0/24, namespaces: [default]}
# - {network: lan, routedPrefixes: ["2001:db8:2::/48"], subnet: "2001:db8:1::/64", namespaces: [default]}
# - {network: branch, routedPrefixes: [0.0.0.0/0], subnet: 10.2.0.0/24, namespaces: [default]}
# - {network: branch, routedPrefixes: ["::/0"], subnet: "2001:db8:2::/64", namespaces: [default]}
# - {network: branch, range: 10.2.0.1-10.2.0.49, subnet: 10.2.0.0/24, namespaces: [default]}
# - {network: branch, range: "2001:db8:2::1-2001:db8:2::4f", subnet: "2001:db8:2::/64", namespaces: [default]}
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: router, namespace: default}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: router}
      annotations:
        ovn-dhcp-ipam/appliance: "true"
        ovn-dhcp-ipam/static-addresses: '{"branch": ["10.2.0.1", "2001:db8:2::1"]}'
    spec:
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
  namespace: default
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

# Two virtual machines that share an IPv4 and an IPv6 address by keepalived, and a policy that lets VRRP pass.
# The network "lan" needs IPv6, and a NetworkGrant with these addresses: see docs/guides/virtual-ips.md.
#
# Each guest gets this file on a disk. Copy it to /etc/keepalived.
apiVersion: v1
kind: ConfigMap
metadata: {name: keepalived, namespace: demo}
data:
  keepalived.conf: |
    vrrp_instance proxy {
      version 3
      interface eth0
      virtual_router_id 51
      priority 100
      advert_int 0.2
      virtual_ipaddress {
        10.1.192.30/32
      }
      virtual_ipaddress_excluded {
        2001:db8:1::30/128
      }
    }
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: proxy-a, namespace: demo}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: proxy}
      annotations:
        ovn-dhcp-ipam/virtual-ips: '{"lan": ["10.1.192.30", "2001:db8:1::30"]}'
    spec:
      evictionStrategy: LiveMigrateIfPossible
      domain:
        memory: {guest: 1Gi}
        devices: # add your disks
          disks:
          - {name: keepalived, disk: {bus: virtio}}
          interfaces:
          - {name: lan, bridge: {}}
      networks:
      - {name: lan, multus: {networkName: lan}}
      volumes:
      - {name: keepalived, configMap: {name: keepalived}}
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: proxy-b, namespace: demo}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: proxy}
      annotations:
        ovn-dhcp-ipam/static-addresses: '{"lan": "10.1.192.21"}' # proxy-a leases its own address
        ovn-dhcp-ipam/virtual-ips: '{"lan": ["10.1.192.30", "2001:db8:1::30"]}'
    spec:
      evictionStrategy: LiveMigrateIfPossible
      domain:
        memory: {guest: 1Gi}
        devices: # add your disks
          disks:
          - {name: keepalived, disk: {bus: virtio}}
          interfaces:
          - {name: lan, bridge: {}}
      networks:
      - {name: lan, multus: {networkName: lan}}
      volumes:
      - {name: keepalived, configMap: {name: keepalived}}
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: proxy
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/policy-for: lan
spec:
  podSelector:
    matchLabels: {app: proxy}
  policyTypes: [Ingress, Egress]
  ingress:
  - from: # VRRP. It has no ports, so the rule must not list any.
    - podSelector:
        matchLabels: {app: proxy}
  - from: # the clients
    - podSelector:
        matchLabels: {app: client}
    - ipBlock: {cidr: 10.1.192.1/32}
    - ipBlock: {cidr: "2001:db8:1::1/128"}
  egress: # add a rule for what else the machines must reach, such as backends and DNS
  - to: # VRRP
    - ipBlock: {cidr: 224.0.0.18/32}

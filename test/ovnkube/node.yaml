# What kubelet and ovnkube-node, which don't run here, would write.
metadata:
  annotations:
    k8s.ovn.org/host-cidrs: '["192.0.2.2/24"]'
    k8s.ovn.org/l3-gateway-config: >-
      {"default": {"mode": "shared", "bridge-id": "br-ex", "interface-id": "br-ex_node1", "mac-address": "02:00:00:00:00:02",
      "ip-addresses": ["192.0.2.2/24"], "next-hops": ["192.0.2.1"], "node-port-enable": "true", "vlan-id": "0"}}
    k8s.ovn.org/node-chassis-id: node1
    k8s.ovn.org/node-encap-ips: '["172.31.0.1"]'
    k8s.ovn.org/node-primary-ifaddr: '{"ipv4": "192.0.2.2/24"}'
status:
  addresses: [{type: InternalIP, address: 192.0.2.2}]
  conditions: [{type: Ready, status: "True"}]

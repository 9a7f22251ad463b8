apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: lan, namespace: default}
spec:
  config: |
    {"cniVersion": "1.1.0", "name": "lan", "type": "ovn-dhcp", "netAttachDefName": "default/lan",
     "topology": "localnet", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}
---
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: campus, namespace: default}
spec:
  config: |
    {"cniVersion": "1.1.0", "name": "campus", "type": "ovn-k8s-cni-overlay", "netAttachDefName": "default/campus",
     "topology": "localnet", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}
---
apiVersion: v1
kind: Pod
metadata:
  name: both
  namespace: default
  uid: both
  annotations:
    k8s.v1.cni.cncf.io/networks: lan,campus
    k8s.ovn.org/pod-networks: |
      {"default": {"ip_addresses": ["10.244.0.11/24"], "mac_address": "0a:58:0a:f4:00:0b", "role": "primary"},
       "default/campus": {"ip_addresses": ["192.0.2.11/24"], "mac_address": "02:00:00:00:00:11", "role": "secondary", "ipam_mode": "dhcp"}}
    ovn-dhcp-ipam/pod-networks: |
      {"default/lan": {"ip_addresses": ["192.0.2.10/24"], "mac_address": "02:00:00:00:00:10", "role": "secondary", "ipam_mode": "dhcp",
       "dhcp": {"state": "bound"}}}
spec: {nodeName: node1}
---
apiVersion: v1
kind: Pod
metadata:
  name: theirs
  namespace: default
  uid: theirs
  annotations:
    k8s.v1.cni.cncf.io/networks: campus
    k8s.ovn.org/pod-networks: |
      {"default": {"ip_addresses": ["10.244.0.12/24"], "mac_address": "0a:58:0a:f4:00:0c", "role": "primary"},
       "default/campus": {"ip_addresses": ["192.0.2.12/24"], "mac_address": "02:00:00:00:00:12", "role": "secondary", "ipam_mode": "dhcp"}}
spec: {nodeName: node1}

# A VM whose NIC has the network of lan.yaml without a tag, and the network dmz with the tag 200.
# docs/guides/trunks.md shows the guest's configuration.
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata: {name: dmz, namespace: demo}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "dmz", "type": "ovn-dhcp",
     "topology": "localnet", "physicalNetworkName": "physnet", "vlanID": 200, "ipam": {"type": "dhcp"}}
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: firewall, namespace: demo}
spec:
  runStrategy: Halted
  template:
    metadata:
      annotations:
        ovn-dhcp-ipam/trunks: '{"uplink": ["dmz"]}'
    spec:
      evictionStrategy: LiveMigrate
      domain:
        memory: {guest: 1Gi}
        devices: # add your disks
          interfaces:
          - {name: uplink, bridge: {}}
      networks:
      - {name: uplink, multus: {networkName: lan}}

# A network without a DHCP server, on which imported VMs keep the addresses that are configured inside them.
apiVersion: k8s.ovn.org/v1
kind: ClusterUserDefinedNetwork
metadata:
  name: servers
  annotations:
    ovn-dhcp-ipam/ipv4: static # remove this if the VLAN has a DHCP server
spec:
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: demo}
  network:
    topology: Localnet
    localnet:
      role: Secondary
      physicalNetworkName: physnet
      ipam: {mode: DHCP}
---
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: imported}
spec:
  network: {clusterUserDefinedNetwork: servers}
  namespaces: [demo]
  ranges:
  - {addresses: 10.1.192.10-10.1.192.49, subnet: 10.1.192.0/24, gateway: 10.1.192.1}
  adoption: {enabled: true, keepFor: 30d}
---
# A VM with the NIC and the label that Forklift gives it. Nothing here names its IP address.
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: db, namespace: demo}
spec:
  runStrategy: Halted
  template:
    metadata:
      labels: {app: db}
    spec:
      evictionStrategy: LiveMigrateIfPossible
      domain:
        memory: {guest: 1Gi}
        devices: # add your disks
          interfaces:
          - {name: net-0, model: virtio, macAddress: "00:50:56:8a:01:14", bridge: {}}
      networks:
      - {name: net-0, multus: {networkName: demo/servers}}
---
# Only the VM web can connect to db.
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: db
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/policy-for: servers
spec:
  podSelector:
    matchLabels: {app: db}
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels: {app: web}

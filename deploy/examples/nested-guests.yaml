# A virtual machine whose nested VMs or macvlan containers get leases of their own on the network "lan", and a policy that
# admits them to a pod. See docs/guides/appliances.md.
#
# A cluster administrator creates the NetworkGrant, which allows the MAC addresses of the nested VMs (the field stations).
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: hypervisor}
spec:
  network: {networkAttachmentDefinition: demo/lan}
  namespaces: [demo]
  privileges: {stations: 3}
---
apiVersion: kubevirt.io/v1
kind: VirtualMachine
metadata: {name: hypervisor, namespace: demo}
spec:
  runStrategy: Always
  template:
    metadata:
      labels: {app: hypervisor}
      annotations:
        ovn-dhcp-ipam/appliance: "true"
    spec:
      evictionStrategy: LiveMigrateIfPossible
      domain:
        memory: {guest: 8Gi}
        devices: # add your disks
          interfaces:
          - {name: lan, bridge: {}}
      networks:
      - {name: lan, multus: {networkName: lan}}
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata:
  name: images
  namespace: demo
  annotations:
    k8s.v1.cni.cncf.io/policy-for: lan
spec:
  podSelector:
    matchLabels: {app: images}
  policyTypes: [Ingress]
  ingress:
  - from: # the VM and all its nested VMs
    - podSelector:
        matchLabels: {app: hypervisor}

# Two pods that stand in for imported VMs, to try docs/guides/import-vms.md without KubeVirt. Each has the label of a VM's
# pod, bridges its interface as KubeVirt does, and uses static addresses that the cluster doesn't know.
apiVersion: v1
kind: Pod
metadata:
  name: virt-launcher-db
  namespace: demo
  labels: {vm.kubevirt.io/name: db}
  annotations: {k8s.v1.cni.cncf.io/networks: servers}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: guest
    image: busybox:1
    securityContext: {capabilities: {add: [NET_ADMIN, NET_RAW]}}
    command:
    - sh
    - -c
    - |
      ip link add guest type bridge
      ip link set net1 master guest
      ip link set guest up
      ip address add 10.1.192.20/24 dev guest
      while sleep 1; do
        arping -c 1 -w 1 -I guest -s 10.1.192.20 10.1.192.1
      done
---
apiVersion: v1
kind: Pod
metadata:
  name: virt-launcher-mail
  namespace: demo
  labels: {vm.kubevirt.io/name: mail}
  annotations: {k8s.v1.cni.cncf.io/networks: servers}
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: guest
    image: busybox:1
    securityContext: {capabilities: {add: [NET_ADMIN, NET_RAW]}}
    command:
    - sh
    - -c
    - |
      ip link add guest type bridge
      ip link set net1 master guest
      ip link set guest up
      ip address add 10.1.192.21/24 dev guest
      while sleep 1; do
        arping -c 1 -w 1 -I guest -s 10.1.192.21 10.1.192.1
      done

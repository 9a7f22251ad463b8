# A pod that stands in for the VM firewall, to try docs/guides/trunks.md without KubeVirt. It bridges its interface as KubeVirt
# does, and runs a DHCP client on its NIC uplink. It starts another one when test/cluster/add-vlan.sh has added the interface dmz.
apiVersion: v1
kind: Pod
metadata:
  name: virt-launcher-firewall
  namespace: demo
  labels: {vm.kubevirt.io/name: firewall}
  annotations:
    # KubeVirt's name for the interface is "pod" and the first 11 digits of the SHA-256 of the NIC's name.
    k8s.v1.cni.cncf.io/networks: lan@podc2fa26d57cd
    ovn-dhcp-ipam/trunks: '{"uplink": ["dmz"]}'
spec:
  terminationGracePeriodSeconds: 1
  containers:
  - name: guest
    image: busybox:1
    securityContext: {capabilities: {add: [NET_ADMIN, NET_RAW]}}
    readinessProbe:
      exec: {command: [sh, -c, ip -4 address show dev uplink | grep -q inet]}
      periodSeconds: 2
    command:
    - sh
    - -c
    - |
      cat >/tmp/configure <<'END'
      #!/bin/sh
      case $1 in
      deconfig) ip -4 address flush dev "$interface" ;;
      bound) ip address add "$ip/$mask" dev "$interface" ;;
      esac
      END
      chmod +x /tmp/configure
      # The guest's NIC takes over the MAC address. Its peer, which the kernel names veth0, acts as the VM's tap device.
      ip link add uplink type veth
      ip link set uplink address "$(cat /sys/class/net/podc2fa26d57cd/address)" up
      ip link set podc2fa26d57cd address 02:00:00:00:00:01
      ip link add bridge0 type bridge
      ip link set podc2fa26d57cd master bridge0
      ip link set veth0 master bridge0 up
      ip link set bridge0 arp off up
      udhcpc -f -i uplink -s /tmp/configure &
      until ip link set dmz up 2>/dev/null; do
        sleep 1
      done
      udhcpc -f -i dmz -s /tmp/configure

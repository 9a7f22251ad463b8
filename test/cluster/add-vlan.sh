#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# add-vlan.sh POD PARENT NAME ID gives a pod of "make cluster" one VLAN interface, as
# "ip link add link PARENT name NAME up type vlan id ID" would. Open vSwitch tags the frames in
# userspace, since a kernel may lack VLAN devices. Its processes end with the pod.
set -euo pipefail

fail() {
	echo "add-vlan.sh: $*" >&2
	exit 1
}

[ $# = 4 ] || fail "usage: add-vlan.sh POD PARENT NAME ID, such as: add-vlan.sh virt-launcher-firewall uplink dmz 200"
pod=$1
parent=$2
name=$3
id=$4
[[ $pod =~ ^[a-z0-9][a-z0-9.-]*$ ]] || fail "invalid pod name \"$pod\""
for interface in "$parent" "$name"; do
	[[ $interface =~ ^[[:alnum:]][[:alnum:]._-]{0,14}$ ]] ||
		fail "invalid interface name \"$interface\": must be 1 to 15 letters, digits, dots, hyphens or underscores"
done
[[ $id =~ ^[1-9][0-9]{0,3}$ && $id -le 4094 ]] || fail "invalid VLAN ID \"$id\": must be from 1 to 4094"
[ -e "${CLUSTER:-/nonexistent}/ready" ] || fail 'this shell has no cluster: run "make cluster", and then ". .cluster/env"'
# shellcheck disable=SC1091 # cluster.sh writes it
. "$CLUSTER/env"

kubectl get pod "$pod" >/dev/null
kubectl wait --for=condition=Ready --timeout=2m "pod/$pod" >/dev/null ||
	fail "the pod is not ready: see \"kubectl describe pod $pod\""
node=$(kubectl get pod "$pod" --output 'jsonpath={.spec.nodeName}')
namespace=$(kubectl exec "$pod" -- readlink /proc/1/ns/pid | tr -dc 0-9)
pid=$(node "$node" lsns --type pid --output NS,PID | awk -v namespace="$namespace" '$1 == namespace { print $2 }')
[ -n "$pid" ] || fail "the pod $pod has no process on $node"

has_interface() { # NAME
	kubectl exec "$pod" -- test -e "/sys/class/net/$1" 2>/dev/null
}

has_interface "$parent" || fail "the pod $pod has no interface $parent"
! has_interface "$name" || fail "the pod $pod already has an interface $name"
! has_interface ovs-netdev || fail "the pod $pod already has a VLAN interface: to change it, create the pod again"
mac=$(kubectl exec "$pod" -- cat "/sys/class/net/$parent/address")
run=$(node "$node" mktemp -d /run/add-vlan.XXXXXX)

# in_pod runs a program of the node in the pod's network and process namespaces.
in_pod() { # COMMAND...
	node "$node" nsenter --target "$pid" --net --pid -- env OVS_RUNDIR="$run" "$@"
}

in_pod ovsdb-tool create "$run/vlan.db" /usr/share/openvswitch/vswitch.ovsschema
in_pod ovsdb-server --detach -vconsole:err -vsyslog:off --remote="punix:$run/db.sock" "$run/vlan.db"
in_pod ovs-vswitchd --detach -vconsole:err -vsyslog:off
in_pod ovs-vsctl --timeout=60 add-br "$name" -- set Bridge "$name" datapath_type=netdev other_config:hwaddr="$mac" \
	-- set Port "$name" tag="$id" -- add-port "$name" "$parent" trunks="$id"
in_pod ip link set "$name" up
echo "The pod $pod has the interface $name for VLAN $id."

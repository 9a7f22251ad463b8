#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# A node: root directory, and pid, mount, host name and network namespaces of its own.
# Its disk stays over a reboot; /run, the network and all processes do not. It is run in
# the cluster's namespaces.
#
#   machine.sh boot|halt|reboot NODE
#   machine.sh run NODE COMMAND...
#   machine.sh restart NODE SERVICE     kubelet, containerd, ovn-controller, ovs-vswitchd or ovsdb-server
#   machine.sh upgrade NODE FOLDER      replace Open vSwitch and ovn-controller by those of test/ovn25.sh
#   machine.sh cni NODE KIND FOLDER     use thin or thick Multus, and move the CNI plugins to that folder
#   machine.sh zone NODE                make it a zone with OVN databases of its own, as interconnect has them
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
command=$1 node=$2
shift 2
# shellcheck disable=SC1091 # cluster.sh writes it
. "${CLUSTER:?}/options"
. "$here/nodes.sh"
number=${node#n} disk=$CLUSTER/nodes/$node

# install makes the disk.
install() {
	mkdir -p "$disk"/{usr,proc,sys,dev,run,tmp,root,old,cluster,tools,etc/cni/net.d,etc/kubernetes,opt/cni/bin,var/lib,var/log,var/tmp}
	ln -s /run "$disk/var/run"
	local link
	for link in bin sbin lib64; do ln -s "usr/$link" "$disk/$link"; done
	# A node has /lib/modules, even if this machine doesn't.
	mkdir "$disk/lib"
	ln -s /usr/lib/* "$disk/lib/"
	mkdir -p "$disk/lib/modules"
	cp -a /etc/{passwd,group,nsswitch.conf,alternatives,ld.so.cache,ld.so.conf,ld.so.conf.d,ssl,protocols,services} "$disk/etc/"
	echo "127.0.0.1 localhost" >"$disk/etc/hosts"
	echo "nameserver $control" >"$disk/etc/resolv.conf"
	tr -d - </proc/sys/kernel/random/uuid >"$disk/etc/machine-id"
	cp "$CLUSTER/pki/ca.crt" "$disk/etc/ca.crt"
	cp "$CLUSTER/pki/ca.crt" "$disk/etc/ssl/certs/cluster.pem" # for the registry
	cp "$CLUSTER/pki/$node.conf" "$disk/etc/kubernetes/kubelet.conf"
	cp "$CLUSTER/pki/multus.conf" "$disk/etc/cni/net.d/multus.kubeconfig"
	local program
	for program in multus multus-shim multus-daemon bridge host-local loopback macvlan dhcp; do
		cp "$(PATH=$TOOLS command -v $program)" "$disk/opt/cni/bin/"
	done
	cp "$here/runc.sh" "$disk/etc/runc.sh"
	sed "s/@GROUP@/$(group "$node")/" "$here/kubelet.yaml" >"$disk/etc/kubelet.yaml"
	echo "$POD_NETWORK" >"$disk/etc/pod-network"
	[ ! -e "$CLUSTER/ovs" ] || cp -a "$CLUSTER/ovs/." "$disk/newer"
	configure_cni thin /opt/cni/bin
}

# configure_cni KIND FOLDER. Thick Multus is the DaemonSet of multus-thick.yaml, which writes 00-multus.conf itself.
configure_cni() {
	local configs=$disk/etc/cni/net.d default='"clusterNetwork": "/etc/cni/net.d/10-ovn-kubernetes.conf"'
	if [ "$POD_NETWORK" = bridge ]; then
		cat >"$configs/10-default.conf" <<-END
			{"cniVersion": "1.0.0", "name": "default", "type": "bridge", "bridge": "cni0", "isGateway": true, "isDefaultGateway": true,
			 "ipam": {"type": "host-local", "subnet": "10.244.$number.0/24"}}
		END
		default="\"delegates\": [$(cat "$configs/10-default.conf")]"
	fi
	rm -f "$configs/00-multus.conf"
	[ "$1" = thick ] || cat >"$configs/00-multus.conf" <<-END
		{"cniVersion": "1.0.0", "name": "multus", "type": "multus", "kubeconfig": "/etc/cni/net.d/multus.kubeconfig",
		 "logLevel": "verbose", "logFile": "/var/log/multus.log", $default}
	END
	sed "s|/opt/cni/bin|$2|" "$here/containerd.toml" >"$disk/etc/containerd.toml"
	echo "$2" >"$disk/etc/cni/bin-dir"
}

cni() { # KIND FOLDER
	mv "$disk$(cat "$disk/etc/cni/bin-dir")" "$disk/plugins"
	# The next installation has to bring the product's plugin itself.
	rm -f "$disk"/plugins/ovn-*
	mkdir -p "$disk$2"
	mv --no-target-directory "$disk/plugins" "$disk$2"
	configure_cni "$@"
	restart containerd
}

# plug_management connects eth0 to the network of the control plane.
plug_management() {
	ip link add "$node" type veth peer name eth0 netns "$node"
	ip link set "$node" master nodes up
	ip -n "$node" address add "${control%.*}.1$number/24" dev eth0
	ip -n "$node" link set eth0 up
	ip -n "$node" route add default via "$control"
	ip route replace "10.244.$number.0/24" via "${control%.*}.1$number"
}

plug_physical() { # INTERFACE
	ip -n phys link add "$node" type veth peer name "$1" netns "$node"
	ip -n phys link set "$node" master br0 up
	ip -n "$node" link set "$1" up
	# The userspace datapath passes frames on as they are.
	ip netns exec phys ethtool -K "$node" tx off >/dev/null
	ip netns exec "$node" ethtool -K "$1" tx off >/dev/null
}

boot() {
	[ -d "$disk" ] || install
	make_cgroups "$node"
	ip netns add "$node"
	ip -n "$node" link set lo up
	if [ "$POD_NETWORK" = ovn-kubernetes ]; then
		plug_physical eth0
		echo "${gateway%.*}.1$number" >"$disk/etc/address"
		# With version 2 of cgroups, ovnkube-node doesn't start unless it finds one of this name.
		[ ! -e /sys/fs/cgroup/cgroup.controllers ] || mkdir -p "/sys/fs/cgroup/$(group "$node")/kubelet.service"
	else
		plug_management
		plug_physical phys0
		echo "${control%.*}.1$number" >"$disk/etc/address"
	fi
	setsid nsenter --net="/run/netns/$node" unshare --mount --uts --pid --fork --propagation private \
		"$here/init.sh" "$node" "$disk" >>"$CLUSTER/log/$node.log" 2>&1 </dev/null &
	local unshare=$!
	for _ in $(seq 6000); do
		[ ! -e "$disk/run.booted" ] || break
		kill -0 "$unshare" 2>/dev/null || break
		sleep 0.1
	done
	[ -e "$disk/run.booted" ] || { echo "$node does not boot:"; tail "$CLUSTER/log/$node.log"; exit 1; } >&2
	tr -d ' ' <"/proc/$unshare/task/$unshare/children" >"$disk/run.pid"
}

# halt ends the node's process 1, and the kernel all others: as pulling the plug.
halt() {
	local pid
	pid=$(cat "$disk/run.pid")
	kill -KILL "$pid"
	while runs "$pid"; do sleep 0.05; done
	rm "$disk/run.pid" "$disk/run.booted"
	ip netns delete "$node"
	ip link delete "$node" 2>/dev/null || true
	ip -n phys link delete "$node" 2>/dev/null || true
	remove_cgroups "$node"
}

reboot() { halt; boot; }

run() {
	exec nsenter --target "$(cat "$disk/run.pid")" --mount --uts --net --pid --root --wd -- \
		env PATH="$(cat "$disk/etc/path")" "$@"
}

restart() {
	run bash /etc/services.sh restart "$1"
}

upgrade() {
	cp -a "$1" "$disk/newer"
	run bash /etc/services.sh upgrade /newer
}

zone() {
	run bash /etc/services.sh zone
}

"$command" "$@"

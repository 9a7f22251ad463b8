# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# The services of a node:
#
#   services.sh boot NODE CONTROL GATEWAY   start all, as the node's process 1
#   services.sh start|stop|restart SERVICE
#   services.sh upgrade FOLDER              go on with the programs of that folder, those of OVN and Open vSwitch
#   services.sh zone                        start OVN's databases and northd on the node, and use them

PATH=$(cat /etc/path)
export PATH HOME=/root
# The folders that these name are not on the node, and runc would need them.
unset TMPDIR XDG_RUNTIME_DIR

start() { # SERVICE
	case $1 in
	ovsdb-server) set -- "$1" /var/lib/openvswitch/conf.db --remote=punix:/run/openvswitch/db.sock --pidfile -vconsole:warn -vsyslog:off ;;
	ovs-vswitchd)
		set -- "$1" unix:/run/openvswitch/db.sock --pidfile -vconsole:warn -vsyslog:off
		# A node behind breth0 is lost without it. So it restarts after a crash, as on a real node, and logs a backtrace.
		[ "$(cat /etc/pod-network)" = bridge ] || set -- "$@" --monitor --log-file
		;;
	ovn-controller) set -- "$1" unix:/run/openvswitch/db.sock --pidfile -vconsole:warn -vsyslog:off ;;
	containerd) set -- "$1" --config /etc/containerd.toml ;;
	kubelet) set -- "$1" --config /etc/kubelet.yaml --kubeconfig /etc/kubernetes/kubelet.conf --hostname-override "$(hostname)" \
		--node-ip "$(cat /etc/address)" ;;
	dhcp) set -- "$1" daemon ;;
	systemdpeer) ;;
	*) echo "there is no service $1" >&2; return 1 ;;
	esac
	setsid "$@" >>"/var/log/$1.log" 2>&1 </dev/null &
	echo $! >"/run/$1.service"
	case $1 in
	ovsdb-server) until [ -S /run/openvswitch/db.sock ]; do sleep 0.05; done ;;
	ovs-vswitchd) until [ -S /run/openvswitch/br-int.mgmt ]; do sleep 0.05; done ;;
	containerd) until ctr version >/dev/null 2>&1; do sleep 0.1; done ;;
	esac
}

stop() { # SERVICE
	# A monitor ends with the daemon that Open vSwitch's own file names.
	kill "$(cat "/run/openvswitch/$1.pid" 2>/dev/null || cat "/run/$1.service")"
	# One whose parent is slow to reap it has no command line any more.
	while [ -n "$(tr -d '\0' <"/proc/$(cat "/run/$1.service")/cmdline")" ]; do sleep 0.05; done 2>/dev/null
}

restart() { stop "$1" && start "$1"; }

upgrade() { # FOLDER
	stop ovn-controller
	stop ovs-vswitchd
	stop ovsdb-server
	echo "$1/bin:$PATH" >/etc/path
	PATH=$(cat /etc/path)
	ovsdb-tool convert /var/lib/openvswitch/conf.db "$1/root/usr/share/openvswitch/vswitch.ovsschema"
	start ovsdb-server
	start ovs-vswitchd
	start ovn-controller
}

# zone has the sockets where OVN-Kubernetes has them.
zone() {
	local sockets=/run/openvswitch
	[ -S "$sockets/ovnnb_db.sock" ] || start_databases "$sockets"
	ovs-vsctl set Open_vSwitch . external_ids:ovn-remote="unix:$sockets/ovnsb_db.sock"
}

start_databases() { # FOLDER
	local database sockets=$1
	for database in nb sb; do
		rm -f "/var/lib/openvswitch/ovn$database.db" # from before a reboot
		ovsdb-tool create "/var/lib/openvswitch/ovn$database.db" "/usr/share/ovn/ovn-$database.ovsschema"
		ovsdb-server --detach --pidfile="$sockets/ovn$database.pid" --unixctl="$sockets/ovn$database.ctl" \
			--remote="punix:$sockets/ovn${database}_db.sock" -vconsole:off -vsyslog:off "/var/lib/openvswitch/ovn$database.db"
	done
	ovn-northd --detach --pidfile --ovnnb-db="unix:$sockets/ovnnb_db.sock" --ovnsb-db="unix:$sockets/ovnsb_db.sock" \
		-vconsole:off -vsyslog:off
	# In an empty southbound database ovn-controller 23.03 crashes.
	ovn-nbctl --db="unix:$sockets/ovnnb_db.sock" --wait=sb --timeout=60 sync
}

# plain_ovn connects the node to the central databases, and bridges its second NIC.
plain_ovn() { # NODE CONTROL
	ovs-vsctl --no-wait set Open_vSwitch . external_ids:system-id="$1" external_ids:hostname="$1" \
		external_ids:ovn-remote="tcp:$2:6642" external_ids:ovn-encap-type=geneve \
		external_ids:ovn-encap-ip="$(cat /etc/address)" external_ids:ovn-bridge-mappings=physnet:br-ex \
		-- --may-exist add-br br-ex -- set Bridge br-ex datapath_type=netdev -- --may-exist add-port br-ex phys0
	start ovs-vswitchd
	ip link set br-ex up
	start ovn-controller
}

# ovn_kubernetes prepares the node for ovnkube-node, which would create breth0 with the kernel's datapath.
ovn_kubernetes() { # NODE GATEWAY
	ovs-vsctl --no-wait set Open_vSwitch . external_ids:system-id="$(sed -E 's/(.{8})(.{4})(.{4})(.{4})/\1-\2-\3-\4-/' /etc/machine-id)" \
		-- --may-exist add-br breth0 -- --may-exist add-port breth0 eth0 \
		-- set Bridge breth0 datapath_type=netdev external_ids:bridge-uplink=eth0 other_config:hwaddr="02:00:00:00:00:1${1#n}"
	# The userspace datapath only copies a port's frames, so the kernel would answer them too.
	nft 'table netdev uplink { chain ingress { type filter hook ingress device eth0 priority 0; policy drop; }; }'
	# For the same reason, the node's ends of pods' veth pairs would answer ARP requests for the management port.
	sysctl -q -w net.ipv4.conf.all.arp_ignore=1
	start ovs-vswitchd
	until ip link set breth0 up; do sleep 0.1; done
	ip address add "$(cat /etc/address)/24" dev breth0
	ip route add default via "$2"
	mkdir /run/systemd
	start systemdpeer
}

# base_spec prints containerd's OCI specification with only CRI-O's default capabilities. It leaves out the limit of
# open files, which containerd ignores in its own.
base_spec() {
	ctr oci spec | tr -d ' \n' |
		sed -E 's/,"CAP_(AUDIT_WRITE|MKNOD|NET_RAW|SETFCAP|SYS_CHROOT)"//g; s/"rlimits":\[[^]]*\]/"rlimits":[]/'
}

boot() { # NODE CONTROL GATEWAY
	umount --lazy /old
	mount --make-rshared /
	mkdir -p /run/openvswitch /run/ovn /run/lock /var/lib/openvswitch /var/log/openvswitch
	local schema=/usr/share/openvswitch/vswitch.ovsschema
	[ ! -d /newer ] || schema=/newer/root$schema
	[ -e /var/lib/openvswitch/conf.db ] || ovsdb-tool create /var/lib/openvswitch/conf.db "$schema"
	start ovsdb-server
	ovs-vsctl --no-wait init -- set Open_vSwitch . external_ids:ovn-bridge-datapath-type=netdev \
		-- --may-exist add-br br-int -- set Bridge br-int datapath_type=netdev fail_mode=secure other_config:disable-in-band=true
	case $(cat /etc/pod-network) in
	bridge) plain_ovn "$1" "$2" ;;
	ovn-kubernetes) ovn_kubernetes "$1" "$3" ;;
	esac
	base_spec >/etc/base-spec.json
	start containerd
	local image
	for image in /cluster/*.tar; do
		[ -e "/var/lib/$(basename "$image").imported" ] || ctr --namespace k8s.io images import "$image"
		touch "/var/lib/$(basename "$image").imported"
	done
	start kubelet
	touch /run.booted
	while :; do sleep 3600 & wait $! || true; done
}

"$@"

#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# The nodes' runc. It hides /proc/misc from privileged containers, so that they don't find this machine's devices
# there. KubeVirt's node labeller would create a /dev/kvm from that list, and probe it with QEMU.
#
# It also turns off checksum offload on the interfaces that OVN-Kubernetes has given a pod, because the userspace
# datapath passes frames on as they are.
#
# Where CRI-O 1.34 confines a container more than containerd does, it applies CRI-O's rule.
set -eu

# These are the system calls that containerd's default seccomp profile allows, and CRI-O's doesn't. containerd allows
# perf_event_open with CAP_SYS_ADMIN, and CRI-O only with CAP_PERFMON, which no container here has.
denied='cachestat|futex_(requeue|wait|waitv|wake)|(get|list|remove|set)xattrat|io_pgetevents(_time64)?|(list|stat)mount'
denied="$denied|lsm_[a-z_]+|map_shadow_stack|mseal|perf_event_open|set_mempolicy_home_node|uretprobe|vmsplice"

confine() { # CONFIGURATION
	sed -Ei -e "s/,\"($denied)\"//g" -e 's|"maskedPaths":\[|&"/sys/fs/selinux",|' "$1"
}

# Only the configuration of a pod's sandbox names a file in /var/run/netns.
turn_off_offload() { # CONFIGURATION
	netns=$(grep -o '"path":"/var/run/netns/[^"]*' "$1" | cut -d '"' -f 4)
	[ -n "$netns" ] || return 0
	for link in $(nsenter --net="$netns" ip -brief link | grep -Eo '^(eth0|ovn-udn1)'); do
		nsenter --net="$netns" ethtool -K "$link" tx off >/dev/null
	done
}

previous=
for argument; do
	if [ "$previous" = --bundle ]; then
		confine "$argument/config.json"
	fi
	# The commands of "kubectl exec" are the tests' probes, and ping needs a capability that CRI-O doesn't give.
	if [ "$previous" = --process ]; then
		sed -i 's/"CAP_KILL"/&,"CAP_NET_RAW"/g' "$argument"
	fi
	# Only the configuration of a privileged container has no maskedPaths.
	if [ "$previous" = --bundle ] && ! grep -q '"maskedPaths":' "$argument/config.json"; then
		sed -i 's|"linux":{|&"maskedPaths":["/proc/misc"],|' "$argument/config.json"
	fi
	if [ "$previous" = --bundle ] && grep -q ovn-kubernetes /etc/pod-network; then
		turn_off_offload "$argument/config.json"
	fi
	previous=$argument
done
exec /usr/sbin/runc "$@"

#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# The nodes' runc. It hides /proc/misc from privileged containers, so that they don't find this machine's devices
# there. KubeVirt's node labeller would create a /dev/kvm from that list, and probe it with QEMU.
#
# It also turns off checksum offload on the interfaces that OVN-Kubernetes has given a pod, because the userspace
# datapath passes frames on as they are.
set -eu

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

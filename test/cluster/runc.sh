#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# The nodes' runc. It hides /proc/misc from privileged containers, so that they don't find this machine's devices
# there. KubeVirt's node labeller would create a /dev/kvm from that list, and probe it with QEMU.
set -eu
previous=
for argument; do
	# Only the configuration of a privileged container has no maskedPaths.
	if [ "$previous" = --bundle ] && ! grep -q '"maskedPaths":' "$argument/config.json"; then
		sed -i 's|"linux":{|&"maskedPaths":["/proc/misc"],|' "$argument/config.json"
	fi
	previous=$argument
done
exec /usr/sbin/runc "$@"

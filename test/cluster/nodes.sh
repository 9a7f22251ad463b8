# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash disable=SC2034 # other scripts use the variables
#
# What the scripts of the cluster know of its nodes: names, addresses, processes, and their
# control groups, one in each hierarchy.
nodes='n1 n2'
control=172.31.77.1 # of the control plane and OVN's databases; n1 has .11, and so on
api=10.96.0.1       # of the service "kubernetes"
gateway=10.1.192.1  # of the physical network; under OVN-Kubernetes, n1 has .11 there instead

# runs reports whether a process runs; one that nobody has reaped yet has no command line.
runs() { # PID
	[ -n "$(tr -d '\0' 2>/dev/null <"/proc/$1/cmdline")" ]
} 2>/dev/null

# wrap_client gives a cluster's env a command that runs a program in the cluster's network namespace.
wrap_client() { # DIR PROGRAM
	printf '#!/bin/sh\nexec %q %q "$@"\n' "$1/bin/control" "$2" >"$1/bin/${2##*/}"
	chmod 755 "$1/bin/${2##*/}"
}

# hierarchies lists them; with version 2 of cgroups there is one.
hierarchies() {
	if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
		echo /sys/fs/cgroup
	else
		find /sys/fs/cgroup -mindepth 1 -maxdepth 1 -type d
	fi
}

# group names a node's control group, which the whole machine sees: it can have several clusters.
group() { # NODE
	echo "ovn-dhcp-ipam-$(cksum <<<"$CLUSTER" | cut -d ' ' -f 1)-$1"
}

# delegate_controllers passes kubelet's controllers on to the nodes' groups, with version 2 of cgroups. kubelet doesn't
# start unless its group has each of them that the root has, and systemd leaves out hugetlb.
delegate_controllers() {
	local controller
	for controller in cpu cpuset hugetlb memory pids; do
		grep -qsw "$controller" /sys/fs/cgroup/cgroup.controllers || continue
		echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control
	done
}

make_cgroups() { # NODE
	local hierarchy file group
	group=$(group "$1")
	delegate_controllers
	for hierarchy in $(hierarchies); do
		mkdir -p "$hierarchy/$group"
		for file in cpuset.cpus cpuset.mems; do # version 1 doesn't pass them on
			[ ! -e "$hierarchy/notify_on_release" ] || [ ! -e "$hierarchy/$file" ] ||
				cat "$hierarchy/$file" >"$hierarchy/$group/$file"
		done
		# No pod can open this machine's KVM device, not even a privileged one. Only version 1 has this file.
		[ ! -e "$hierarchy/$group/devices.deny" ] || echo 'c 10:232 rw' >"$hierarchy/$group/devices.deny"
	done
}

# remove_cgroups removes what is empty, which takes a moment after the last process.
remove_cgroups() { # NODE
	local hierarchy try group
	group=$(group "$1")
	for hierarchy in $(hierarchies); do
		for try in $(seq 50); do
			[ -d "$hierarchy/$group" ] || break
			find "$hierarchy/$group" -depth -type d -exec rmdir {} + 2>/dev/null || sleep 0.1
		done
	done
}

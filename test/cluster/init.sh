#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# init.sh NODE DISK is process 1 of a node, in new namespaces: it makes the disk its
# root directory, and starts what a node starts at boot.
set -euo pipefail
node=$1 disk=$2
here=$(dirname "${BASH_SOURCE[0]}")
. "$here/nodes.sh"
hostname "$node"

# devices gives the node a /dev with only what its programs need. A privileged container gets a copy of all
# that is there, and what a pod changes there must not reach this machine's /dev.
devices() {
	mount -t tmpfs -o mode=755 tmpfs "$disk/dev"
	mkdir "$disk"/dev/{net,pts,shm}
	cp -a --parents /dev/{null,zero,full,random,urandom,tty,kmsg,net/tun} "$disk"
	chmod 666 "$disk/dev/net/tun"
	mount -t devpts -o newinstance,ptmxmode=666 devpts "$disk/dev/pts"
	mount -t tmpfs tmpfs "$disk/dev/shm"
	ln -s pts/ptmx "$disk/dev/ptmx"
	ln -s /proc/self/fd "$disk/dev/fd"
	ln -s fd/0 "$disk/dev/stdin"
	ln -s fd/1 "$disk/dev/stdout"
	ln -s fd/2 "$disk/dev/stderr"
}

mount --bind "$disk" "$disk"
mount --bind /usr "$disk/usr"
mount -o remount,bind,ro "$disk/usr"
devices
mount --bind "$CLUSTER/images" "$disk/cluster"
path=
[ ! -d "$disk/newer" ] || path=/newer/bin: # after "machine.sh upgrade", and under OVN-Kubernetes
IFS=: read -ra folders <<<"$TOOLS"
for folder in "${folders[@]}"; do
	mkdir -p "$disk/tools/$(basename "$folder")"
	mount --bind -o ro "$folder" "$disk/tools/$(basename "$folder")"
	path=$path/tools/$(basename "$folder"):
done
mount -t proc proc "$disk/proc"
mount -t sysfs sysfs "$disk/sys"
mount --rbind /sys/fs/cgroup "$disk/sys/fs/cgroup"
mount -t tmpfs -o mode=755 tmpfs "$disk/run"
mount -t tmpfs tmpfs "$disk/tmp"
echo "$path/usr/sbin:/usr/bin:/sbin:/bin" >"$disk/etc/path"
cp "$here/services.sh" "$disk/etc/services.sh"
cd "$disk"
pivot_root . old
exec chroot . /bin/bash /etc/services.sh boot "$node" "$control" "$gateway"

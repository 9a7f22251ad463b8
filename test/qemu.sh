#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# Puts Debian 13's QEMU and kernel into a folder of the user's cache, for the
# tests that need a machine with hardware of its own, and prints the folder.
# Nothing on the system changes, and no root is needed. It does nothing if the
# folder is there.
#
#   bin/qemu-system-x86_64   QEMU with its firmware
#   vmlinuz                  the kernel
#   modules/                 modules of its, not compressed
#   busybox                  a static busybox for that kernel
set -eu
. "${0%/*}/debian13.sh"

# The kernel's folders that have what the guest loads, and what that depends on.
modules='crypto drivers/dca drivers/i2c/algos drivers/net drivers/pci drivers/vfio lib net/802 net/8021q net/bridge net/core net/llc net/netfilter net/sched virt'

fill() {
	configure
	say "fetching QEMU and a kernel"
	apt-get -qq install --download-only --no-install-recommends qemu-system-x86 >&2
	# The emulated machine is a PC, also on a host with another architecture.
	set -- -o APT::Architecture=amd64 -o APT::Architectures=amd64
	apt-get "$@" -qq update >&2
	kernel=$(apt-cache "$@" depends linux-image-amd64 | sed -n 's/^ *Depends: *\(linux-image-[^ ]*\)$/\1/p')
	(cd apt && apt-get "$@" -qq download "$kernel" busybox-static >&2)
	say "unpacking them"
	mkdir modules
	for package in apt/cache/archives/*.deb; do
		unpack "$package" root
	done
	unpack apt/"$kernel"_*.deb linux
	unpack apt/busybox-static_*.deb linux
	mv linux/usr/bin/busybox .
	mv linux/boot/vmlinuz-* vmlinuz
	for part in $modules; do
		find linux -path "*/kernel/$part/*" -name '*.ko.xz' -exec mv -t modules {} +
	done
	busybox unxz modules/*.xz
	rm -r apt linux
	wrap usr/bin/qemu-system-x86_64
}

cached qemu

#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# busybox.sh FILE makes the image docker.io/library/busybox:1 of this machine's busybox, as
# "docker save" would. It sleeps if it is given no command, and so is also what holds
# the namespaces of a pod.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
busybox=$(command -v busybox)
mkdir -p "$work"/root/{bin,tmp}
ldd "$busybox" | grep -o '/[^ ]*' | xargs cp --parents --dereference --target-directory "$work/root"
cp "$busybox" "$work/root/bin/busybox"
for applet in $("$busybox" --list); do
	[ -e "$work/root/bin/$applet" ] || ln -s busybox "$work/root/bin/$applet"
done
"$(dirname "${BASH_SOURCE[0]}")/archive.sh" "$work/root" docker.io/library/busybox:1 "$1"

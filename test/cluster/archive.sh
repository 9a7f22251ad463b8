#!/bin/bash
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# archive.sh FOLDER NAME FILE writes an image with the folder's files, as "docker save" would. Its command is
# busybox's sleep.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
tar -C "$1" --owner 0 --group 0 -cf "$work/layer.tar" .
cat >"$work/config.json" <<-END
	{"architecture": "$(dpkg --print-architecture)", "os": "linux",
	 "config": {"Cmd": ["/bin/busybox", "sleep", "2147483647"], "Env": ["PATH=/bin"]},
	 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$work/layer.tar" | cut -d ' ' -f 1)"]}}
END
printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]\n' "$2" >"$work/manifest.json"
tar -C "$work" -cf "$3" .

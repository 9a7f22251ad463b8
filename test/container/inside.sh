#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
#   inside.sh COMMAND...
#
# Runs a command in the container, in the root of the checkout. Then it gives root's files there to the checkout's owner.
set -eu

finish() {
	[ $? = 0 ] || echo "The container's paths that begin with /src/ are in your checkout." >&2
	[ "$(stat --format %u .)" = 0 ] || find . -xdev -user 0 -exec chown --no-dereference --reference=. {} + || true
}

trap finish EXIT
# The command gets these signals too, and the shell waits for its end.
trap 'exit 130' HUP INT TERM
"$@"

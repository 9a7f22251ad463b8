#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
# Does what ovn25.sh does, with the newest OVN and Open vSwitch that Debian has:
# those of sid, OVN 26.03 or later. To fetch a later upload, remove the folder
# that the script prints.
set -eu
. "${0%/*}/debian13.sh"

packages='ovn-central ovn-host ovn-common openvswitch-switch openvswitch-common'
programs='usr/bin/ovn-northd usr/bin/ovn-controller usr/bin/ovn-nbctl usr/bin/ovn-sbctl
	usr/bin/ovn-appctl usr/bin/ovn-trace
	usr/bin/ovs-vsctl usr/bin/ovs-appctl usr/bin/ovs-ofctl usr/bin/ovs-dpctl
	usr/bin/ovsdb-tool usr/bin/ovsdb-client usr/sbin/ovsdb-server
	usr/lib/openvswitch-switch/ovs-vswitchd'

# libraries [--recurse] PACKAGE... prints the libraries that packages depend on.
# Their names change in sid, so they aren't listed here.
libraries() {
	apt-cache depends --important "$@" | sed -nE 's/^ *(Pre)?Depends: (z?lib.*)/\2/p' | sort -u
}

# shellcheck disable=SC2046,SC2086 # lists of words
fill() {
	configure sid
	say "fetching OVN and Open vSwitch"
	direct=$(libraries $packages)
	(cd apt/cache && apt-get -q download $packages $direct $(libraries --recurse $direct) >&2)
	say "unpacking them"
	for package in apt/cache/*.deb; do
		unpack "$package" root
	done
	rm -r apt
	for program in $programs; do
		wrap "$program"
	done
}

cached ovn-newest

#!/bin/sh
# Copyright The ovn-dhcp-ipam Authors
# SPDX-License-Identifier: Apache-2.0
#
#   ovn26.sh          does what ovn25.sh does, with the pinned OVN 26.03
#   ovn26.sh newest   does so with the OVN that Debian sid has today
#   ovn26.sh next     does so with that of Debian experimental, if it is newer
#   ovn26.sh pin      moves the pin to sid's packages, by rewriting this file
#
# No stable Debian has OVN 26.03, so the pin names files of sid. Their libraries
# come from Debian 13, and sid's package lists aren't read.
#
# Mirrors drop a file some days after the next upload. It is then fetched from
# DEBIAN_SNAPSHOTS, if that is set to an address with Debian's archive by date.
# Otherwise sid's packages stand in, and every call warns of that.
set -eu
. "${0%/*}/debian13.sh"

series=26.03
# A time at which the archive had the pinned files, and their SHA-256 sums.
snapshot=20261030T200801Z
pinned='
783e97de8b3bdbc3b0a372b991413e407d18ce5a0de9508a2e67e1ae93c0fd96 pool/main/o/ovn/ovn-central_26.03.1-1_amd64.deb
3e226111b7eaaa433b394acc8ff5efe35e2f051da627b161ce47b6a7709f1149 pool/main/o/ovn/ovn-host_26.03.1-1_amd64.deb
5cd676ffad6377a24c3df58b63ba4911394365b88b958bcec2282dd0d0d494b6 pool/main/o/ovn/ovn-common_26.03.1-1_amd64.deb
b9dcbb84d477dc6a93fa0cadd281e23a9ec82c4cffe861c05ad601118fb76d11 pool/main/o/openvswitch/openvswitch-switch_4.0.0-2+b1_amd64.deb
09b8fe26b47d05b9a67ee28d1889896877c846f2ce9f2c71a8e15edba254ab03 pool/main/o/openvswitch/openvswitch-common_4.0.0-2+b1_amd64.deb
f23d594a1608e4dacd786cea808c1000a3a11c05bc6e5ac95f6482ba47e63ad4 pool/main/o/ovn/ovn-central_26.03.1-1_arm64.deb
0281873e66cc9ce41a06f067bed33653b47620c5e7a6e897f1732734f5791400 pool/main/o/ovn/ovn-host_26.03.1-1_arm64.deb
ded46a032cb2291361ed04302e67384736c15e19143c6484856229635795fc34 pool/main/o/ovn/ovn-common_26.03.1-1_arm64.deb
99a899a56dd91945f8d8098c0eaef6ca5b4eab5d4e5ee7bec65d8ee70a50a216 pool/main/o/openvswitch/openvswitch-switch_4.0.0-2+b1_arm64.deb
58062884ca61e1378e5e1c1ceb1065592404fa8c001d530e312f38e695b9ea7b pool/main/o/openvswitch/openvswitch-common_4.0.0-2+b1_arm64.deb
'

packages='ovn-central ovn-host ovn-common openvswitch-switch openvswitch-common'
programs='usr/bin/ovn-northd usr/bin/ovn-controller usr/bin/ovn-nbctl usr/bin/ovn-sbctl
	usr/bin/ovn-appctl usr/bin/ovn-trace
	usr/bin/ovs-vsctl usr/bin/ovs-appctl usr/bin/ovs-ofctl usr/bin/ovs-dpctl
	usr/bin/ovsdb-tool usr/bin/ovsdb-client usr/sbin/ovsdb-server
	usr/lib/openvswitch-switch/ovs-vswitchd'

# listed_files [OPTION...] prints the sum and path of each package in apt's lists.
listed_files() {
	# shellcheck disable=SC2086 # a list of words
	apt-cache "$@" show --no-all-versions $packages |
		awk '$1 == "Filename:" { path = $2 } $1 == "SHA256:" { sum = $2 } /^$/ { print sum, path }'
}

# pinned_files prints the lines of the pin for this machine's architecture.
pinned_files() { echo "$pinned" | grep "_$(dpkg --print-architecture)\.deb$"; }

# download SITE fetches the files that its input names, and checks their sums.
download() {
	while read -r sum path; do
		/usr/lib/apt/apt-helper -qq download-file "$1/$path" "apt/cache/${path##*/}" "SHA256:$sum" >&2 || return
	done
}

# assemble adds the configured suite's libraries to the fetched packages, and unpacks all.
# shellcheck disable=SC2086 # lists of words
assemble() {
	direct=$(for package in apt/cache/*.deb; do dpkg-deb --field "$package" Depends; done |
		tr , '\n' | awk '$1 ~ /^z?lib/ { print $1 }')
	indirect=$(apt-cache depends --important --recurse $direct | sed -nE 's/^ *(Pre)?Depends: (z?lib.*)/\2/p')
	(cd apt/cache && apt-get -qq download $direct $indirect >&2)
	say "unpacking the packages"
	for package in apt/cache/*.deb; do
		unpack "$package" root
	done
	rm -r apt
	for program in $programs; do
		wrap "$program"
	done
}

fill_newest() {
	configure sid
	listed_files >files
	[ "$(cat files)" != "${unavailable-}" ] || fail "sid lists the pinned files, but fetching them has failed, see above"
	say "fetching sid's OVN and Open vSwitch"
	download "$site" <files
	assemble
}

fill_next() {
	configure sid
	sed -i 'p; s/ sid / experimental /' apt/sources.list
	apt-get -q update >&2
	listed_files -t experimental >files
	download "$site" <files
	assemble
}

fill_pinned() {
	pinned_files >files || fail "no packages are pinned for $(dpkg --print-architecture)"
	configure
	say "fetching the pinned OVN $series and Open vSwitch"
	for source in "$site" ${DEBIAN_SNAPSHOTS:+"$DEBIAN_SNAPSHOTS/$snapshot"}; do
		download "$source" <files || continue
		assemble
		return
	done
	unavailable=$(cat files)
	rm -r apt
	fill_newest
}

# warn_of_substitutes FOLDER names the folder's packages that aren't the pinned ones.
warn_of_substitutes() {
	substitutes=$(grep -vxF "$(pinned_files)" "$1/files") || return 0
	say "WARNING: the mirror has dropped pinned packages, so the tests run on these:"
	echo "$substitutes" | sed 's|.*/|    |' >&2
	say "run \"test/ovn26.sh pin\", or set DEBIAN_SNAPSHOTS and remove $1"
}

# move_pin rewrites the pin, after it has seen the programs run with Debian 13's libraries.
move_pin() {
	script=$(realpath "$0")
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	cd "$work"
	configure sid
	for architecture in amd64 arm64; do
		set -- -o "APT::Architecture=$architecture" -o "APT::Architectures=$architecture"
		apt-get "$@" -qq update
		listed_files "$@" >>pin
		grep -q "/ovn-host_$series\..*_$architecture\.deb$" pin || fail "sid has no OVN $series for $architecture"
	done
	# A snapshot is taken some hours after the lists are signed.
	snapshot=$(date -u -d "$(sed -n 's/^Date: //p' apt/state/lists/*Release) + 12 hours" +%Y%m%dT%H%M%SZ)
	pinned=$(cat pin)
	fill_pinned
	sed -i -E -e "s/^snapshot=.*/snapshot=$snapshot/" -e '/^[0-9a-f]{64} /d' -e "/^pinned='/r pin" "$script"
	say "the pin is now $(bin/ovn-northd --version | head -n 1) with $(bin/ovs-vswitchd --version | head -n 1)"
}

case ${1:-} in
'')
	fill() { fill_pinned; }
	cached "ovn$series"
	warn_of_substitutes "$folder"
	;;
newest)
	fill() { fill_newest; }
	cached ovn-newest
	;;
next)
	fill() { fill_next; }
	cached ovn-next
	;;
pin) move_pin ;;
*) fail "\"$1\" is not newest, next or pin" ;;
esac

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

// Linux takes its addresses for those of the host, and not of one interface (RFC 1122, 3.3.4.2). It sends from all of them
// through the interface with the best route. So the MAC addresses that a workload has on one NAD share their IP addresses.
// Each address still has one owner, whose lease or grant decides how long the others may use it.

// maxSharingNICs is how many of a pod's NICs on one NAD share their addresses. OVN's flows grow with the square of that.
const maxSharingNICs = 8

// AreSiblings reports whether two entries of one pod, given by their keys, are among its first NICs on the same NAD.
// The same policies apply to such NICs.
func AreSiblings(nadKey, other string) bool {
	return nadKey != other && podnet.NADName(nadKey) == podnet.NADName(other) && isSharingNIC(nadKey) && isSharingNIC(other)
}

func isSharingNIC(nadKey string) bool {
	for n := range maxSharingNICs {
		if nadKey == podnet.NADKey(podnet.NADName(nadKey), n) {
			return true
		}
	}
	return false
}

// SharedWith returns those of a workload's addresses that one of its MAC addresses or ports may use in addition to own.
// A link-local address is not shared, since it belongs to its interface.
func (l List) SharedWith(own List) (shared List) {
	for _, a := range l {
		isListed := own.Has(a.Addr(), Address.IsUsed) || shared.Has(a.Addr(), Address.IsUsed)
		if a.IsUsed() && !a.Addr().IsLinkLocalUnicast() && !isListed {
			shared = append(shared, a)
		}
	}
	return shared
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

// byOverlay refuses an address that doesn't fit the subnet of a layer2 or layer3 network. The server's scope is wrong then, so a DECLINE
// would not help. A mask that is too short would even route other networks into the overlay, such as that of the cluster's DNS.
func byOverlay(f Facts) Decision {
	subnet := f.Router.Masked()
	switch {
	case f.Stage != Offered && f.Stage != Leased, !subnet.IsValid():
		return Decision{}
	case !subnet.Contains(f.Addr.Addr()):
		return fail(OutsideSubnet)
	case f.Addr.Addr() == f.Router.Addr():
		return fail(AddressOfRouter)
	case f.Addr.Bits() != subnet.Bits() && !f.Addr.IsSingleIP(): // Without any mask, all traffic goes through the router, which works.
		return fail(WrongMask)
	}
	return Decision{}
}

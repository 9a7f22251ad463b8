// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package arbiter

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// IsOthersGatewayOrServer reports whether an address is that of a gateway or DHCP server on an attachment's segment, other
// than one that the attachment itself may be.
func (arb *Arbiter) IsOthersGatewayOrServer(e input.Entry, network string, a netip.Addr) bool {
	isOthers := arb.IsGateway(e.Key, network, a) || arb.isNamedOnSegment(arb.ports.NADsByServer, e.Key, network, a) && !arb.mayBeServer(e, network, a)
	return isOthers && !arb.ranges.ForNamespace(network, e.Key.Namespace()).ForRequest(e.Key.Namespace(), e.Static).GivesGateway(a)
}

// isGatewayOrServer reports whether an address is that of any gateway or DHCP server on a port's segment.
func (arb *Arbiter) isGatewayOrServer(k rowgroup.Key, network string, a netip.Addr) bool {
	return arb.IsGateway(k, network, a) || arb.isNamedOnSegment(arb.ports.NADsByServer, k, network, a)
}

// IsGateway reports whether an address is that of a gateway on a port's segment, or of the server to which it relays.
func (arb *Arbiter) IsGateway(k rowgroup.Key, network string, a netip.Addr) bool {
	return arb.isNamedOnSegment(arb.ports.NADsByGateway, k, network, a) || slices.Contains(arb.networks.LayoutOfPort(k).GatewayAndServer(), a)
}

// isNamedOnSegment reports whether an index maps an address to a NAD on a port's segment.
func (arb *Arbiter) isNamedOnSegment(nads derivation.Index[string], k rowgroup.Key, network string, a netip.Addr) bool {
	for nad := range nads.Get(a.String()) {
		if nad == k.NAD() || arb.networks.ShareSegment(network, arb.networks.NADs.Get(nad).Network) {
			return true
		}
	}
	return false
}

// mayBeServer reports whether a guest may adopt the address of a DHCP server. The role isn't enough, because a wide range
// may contain the site's own server, which answers no probe while it is down. So the namespace must have the address
// already, or a range of only this address.
func (arb *Arbiter) mayBeServer(e input.Entry, network string, a netip.Addr) bool {
	if !e.Static.Privileges().HasRole(podnet.RoleDHCPServer) {
		return false
	}
	ranges := arb.ranges.ForNamespace(network, e.Key.Namespace()).ForRequest(e.Key.Namespace(), e.Static)
	if record := arb.adopted.Get(network, a); record == nil || record.Namespace != e.Key.Namespace() {
		ranges = slices.DeleteFunc(slices.Clone(ranges), func(r staticrange.Range) bool { return r.First != r.Last })
	}
	_, err := ranges.Adoptable(e.Key.Namespace(), a)
	return err == nil
}

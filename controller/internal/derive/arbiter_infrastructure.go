// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// isOthersGatewayOrServer reports whether an address is that of a gateway or DHCP server on an attachment's segment, other
// than one that the attachment itself may be.
func (arb *addressArbiter) isOthersGatewayOrServer(e annotationEntry, network string, a netip.Addr) bool {
	isOthers := arb.isGateway(e.key, network, a) || arb.isNamedOnSegment(arb.ports.nadsByServer, e.key, network, a) && !arb.mayBeServer(e, network, a)
	return isOthers && !arb.ranges.forNamespace(network, e.key.Namespace()).ForRequest(e.key.Namespace(), e.static).GivesGateway(a)
}

// isGatewayOrServer reports whether an address is that of any gateway or DHCP server on a port's segment.
func (arb *addressArbiter) isGatewayOrServer(k rowgroup.Key, network string, a netip.Addr) bool {
	return arb.isGateway(k, network, a) || arb.isNamedOnSegment(arb.ports.nadsByServer, k, network, a)
}

// isGateway reports whether an address is that of a gateway on a port's segment, or of the server to which it relays.
func (arb *addressArbiter) isGateway(k rowgroup.Key, network string, a netip.Addr) bool {
	return arb.isNamedOnSegment(arb.ports.nadsByGateway, k, network, a) || slices.Contains(arb.networks.layoutOfPort(k).gatewayAndServer(), a)
}

// isNamedOnSegment reports whether an index maps an address to a NAD on a port's segment.
func (arb *addressArbiter) isNamedOnSegment(nads index[string], k rowgroup.Key, network string, a netip.Addr) bool {
	for nad := range nads.Get(a.String()) {
		if nad == k.NAD() || arb.networks.shareSegment(network, arb.networks.nads.Get(nad).network) {
			return true
		}
	}
	return false
}

// mayBeServer reports whether a guest may adopt the address of a DHCP server. The role isn't enough, because a wide range
// may contain the site's own server, which answers no probe while it is down. So the namespace must have the address
// already, or a range of only this address.
func (arb *addressArbiter) mayBeServer(e annotationEntry, network string, a netip.Addr) bool {
	if !e.static.Privileges().HasRole(podnet.RoleDHCPServer) {
		return false
	}
	ranges := arb.ranges.forNamespace(network, e.key.Namespace()).ForRequest(e.key.Namespace(), e.static)
	if record := arb.adopted.get(network, a); record == nil || record.Namespace != e.key.Namespace() {
		ranges = slices.DeleteFunc(slices.Clone(ranges), func(r staticrange.Range) bool { return r.First != r.Last })
	}
	_, err := ranges.Adoptable(e.key.Namespace(), a)
	return err == nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// clientAddresses returns the addresses of the entry's own MAC address.
func (e annotationEntry) clientAddresses() portaddr.List {
	return portaddr.Client{
		MAC:           e.mac,
		State:         e.State,
		GuestSetsIPv4: e.guestSetsIPv4(),
		Addrs:         e.addrs,
		Static:        e.static,
		Adoption:      e.adoption,
		Claims:        e.claims(),
	}.List()
}

func (e annotationEntry) guestSetsIPv4() bool { return portaddr.GuestSetsIPv4(e.isVM, e.DHCPStatus) }

// hasUnconfirmedGuestAddress reports whether it is not yet confirmed which IPv4 address a guest uses, so that its port is open.
func (e annotationEntry) hasUnconfirmedGuestAddress() bool {
	return e.guestSetsIPv4() && e.State != podnet.StateBound
}

// portAddresses returns the entry's addresses, followed by those of its stations.
func (e annotationEntry) portAddresses() portaddr.List {
	list := e.clientAddresses()
	for _, station := range e.stations {
		list = append(list, station.clientAddresses()...)
	}
	return list
}

// hasAddr reports whether an address is one of the attachment's own: leased, static or adopted.
func (e annotationEntry) hasAddr(a netip.Addr) bool {
	return e.clientAddresses().Has(a, portaddr.Address.IsOwn)
}

// usesAddr reports whether an address is one of the attachment's own, or a virtual IP that the controller allows it.
func (e annotationEntry) usesAddr(a netip.Addr) bool {
	return e.clientAddresses().Has(a, portaddr.Address.IsUsed)
}

// grantedAddrs returns the static addresses, virtual IPs and adopted addresses that the controller has granted.
func (e annotationEntry) grantedAddrs() []netip.Addr {
	return e.clientAddresses().Where(portaddr.Address.HasGrant).Addrs()
}

// awaitsStaticGrant reports whether an ADD has requested an address as a static address or virtual IP, and has no answer yet.
func awaitsStaticGrant(a portaddr.Address) bool {
	return a.Phase == portaddr.Requested && a.Source != portaddr.Adopted
}

// isClaimed reports whether an address takes part in the arbitration between ports.
func isClaimed(a portaddr.Address) bool { return a.IsUsed() || a.HasGrant() }

// sharesVirtualIP reports whether two attachments may share an address: both request it as a virtual IP, and their pods
// are in the same namespace.
func (e annotationEntry) sharesVirtualIP(other annotationEntry, a netip.Addr) bool {
	return e.static.RequestsVirtualIP(a) && other.static.RequestsVirtualIP(a) && e.key.Namespace() == other.key.Namespace()
}

// addressesSharedWith returns the addresses that the pod lists for its other MAC addresses on an entry's NAD.
func (p *pod) addressesSharedWith(e annotationEntry) portaddr.List {
	list := e.portAddresses()
	for _, other := range p.entries {
		if portaddr.AreSiblings(e.key.NADKey(), other.key.NADKey()) {
			list = append(list, other.portAddresses()...)
		}
	}
	return list.SharedWith(e.clientAddresses())
}

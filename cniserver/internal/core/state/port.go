// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
)

// A Port describes what an attachment may send. Its nftables rules, its entry and the reports of its drops all follow from it.
type Port struct {
	Attachment
	// Lease and HasLease are the results of the LeaseFunc.
	Lease    dhcp.Lease
	HasLease bool
	// HasKeeper says that the node's lease keeper has a record for the attachment.
	HasKeeper bool
	// Addrs are the addresses of the attachment and its stations.
	Addrs portaddr.List
	// Siblings are the workload's other ports on the NAD, the oldest first. They list no siblings themselves.
	Siblings []Port
	// Nodes is nil unless the port may lack port security, and the daemon has read the nodes.
	Nodes *NodeAddresses
}

// IsLeaseUnknown reports whether the node should renew a lease for the port, but has lost its record or not yet taken it over.
// Such a lease has not ended.
func (p Port) IsLeaseUnknown() bool { return p.NeedsLeaseKeeper() && !p.HasKeeper }

// SharesAddresses reports whether the port has siblings, or may have stations.
func (p Port) SharesAddresses() bool { return p.MaxStations() > 0 || len(p.Siblings) > 0 }

// SharedAddresses returns the addresses of the workload's other MAC addresses on the NAD. mac is that of the port, or of one
// of its stations.
func (p Port) SharedAddresses(mac string) portaddr.List {
	if !p.SharesAddresses() {
		return nil
	}
	list := slices.Clone(p.Addrs)
	for _, sibling := range p.Siblings {
		list = append(list, sibling.Addrs...)
	}
	return list.SharedWith(list.OfMAC(mac))
}

// Sources returns the addresses from which the port may send now.
func (p Port) Sources() portaddr.List {
	all := slices.Concat(p.Addrs.OfMAC(p.MAC), p.SharedAddresses(p.MAC))
	return all.Where(func(addr portaddr.Address) bool { return addr.IsUsed() && addr.Phase != portaddr.Lost })
}

// Ports combines the records of a node with its leases.
type Ports struct {
	Records *Store
	LeaseOf LeaseFunc
	// HasKeeper is dhcp.Keeper.Holds. It may be nil if Port.HasKeeper is not needed.
	HasKeeper func(key string) bool
	// NodesOf returns Port.Nodes. It may be nil if that is not needed.
	NodesOf func(Attachment) *NodeAddresses
}

// Live returns the present state of an attachment whose ADD has succeeded, and that is not being removed.
func (s Ports) Live(key string) (Port, bool) {
	a, ok := s.Records.Get(key)
	if !ok || a.State != Live {
		return Port{}, false
	}
	return s.Of(a), true
}

// Of returns the port of an attachment.
func (s Ports) Of(a Attachment) Port {
	p := s.withoutSiblings(a)
	if s.NodesOf != nil && a.MayLackPortSecurity() {
		p.Nodes = s.NodesOf(a)
	}
	for _, sibling := range s.Records.Siblings(a) {
		p.Siblings = append(p.Siblings, s.withoutSiblings(sibling))
	}
	return p
}

func (s Ports) withoutSiblings(a Attachment) Port {
	hasKeeper := func() bool { return s.HasKeeper != nil && s.HasKeeper(a.Key()) }
	hadKeeper := hasKeeper()
	p := Port{Attachment: a}
	p.Lease, p.HasLease = s.LeaseOf(a)
	// A lease that the keeper gets or hands over at this moment must not seem lost.
	p.HasKeeper = hadKeeper && hasKeeper()
	p.Addrs = a.CurrentAddresses(func(Attachment) (dhcp.Lease, bool) { return p.Lease, p.HasLease })
	return p
}

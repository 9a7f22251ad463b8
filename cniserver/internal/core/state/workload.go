// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// LeaseFunc returns an attachment's current IPv4 lease, whatever its source.
type LeaseFunc func(Attachment) (dhcp.Lease, bool)

// Siblings returns the other live attachments that a's sandbox has on the same NAD, the oldest first.
func (s *Store) Siblings(a Attachment) []Attachment {
	siblings := slices.DeleteFunc(s.Group(siblingGroup(a)), func(other Attachment) bool {
		isBeside := other.State == Live && other.ContainerID == a.ContainerID && other.Network == a.Network
		return !isBeside || !portaddr.AreSiblings(a.NADKey, other.NADKey)
	})
	slices.SortFunc(siblings, func(x, y Attachment) int { return cmp.Compare(x.Sequence, y.Sequence) })
	return siblings
}

// siblingGroup names the group of records that has an attachment's siblings and successors. It is small even if the pod has
// hundreds of attachments, for each of which they are looked up at every update of the pod.
func siblingGroup(a Attachment) string {
	return podGroup(a.Namespace, a.Pod) + " " + portaddr.FirstSiblingKey(a.NADKey)
}

// Detour says which IPv4 packets for a NIC its guest accepts only on a sibling.
type Detour struct {
	// IfName is that of the sibling.
	IfName string `json:"ifname"`
	// Subnet contains the packets' destinations.
	Subnet netip.Prefix `json:"subnet"`
	// OnLinkOnly says that it also contains their sources, because the guest's default route uses the NIC itself.
	OnLinkOnly bool `json:"on_link_only,omitempty"`
}

// HasDetourThrough reports whether the IPv4 packets for a guest's NIC are handed to this sibling.
func (a Attachment) HasDetourThrough(sibling Attachment) bool {
	return a.State == Live && a.Watched != nil && a.Watched.Detour.IfName == sibling.IfName
}

// SharesAddresses reports whether an attachment has siblings, or may have stations.
func (s *Store) SharesAddresses(a Attachment) bool {
	return a.MaxStations() > 0 || len(s.Siblings(a)) > 0
}

// SharedAddresses returns the addresses of a workload's other MAC addresses on an attachment's NAD. mac is that of the
// attachment, or of one of its stations.
func (s *Store) SharedAddresses(a Attachment, mac string, leaseOf LeaseFunc) portaddr.List {
	if !s.SharesAddresses(a) {
		return nil
	}
	return Ports{Records: s, LeaseOf: leaseOf}.Of(a).SharedAddresses(mac)
}

// CurrentAddresses returns the addresses of an attachment and its stations as the node knows them, which may be before the
// pod's annotation has them. Only a guest that the node watches has unconfirmed ones.
func (a Attachment) CurrentAddresses(leaseOf LeaseFunc) portaddr.List {
	e := podnet.Entry{MAC: a.HardwareAddr(), Static: a.Static, DHCP: podnet.DHCPStatus{State: podnet.StateBound}}
	if a.GuestSetsIPv4() && a.Watched != nil {
		e.DHCP.State = a.Watched.State.Phase
	}
	if lease, _ := leaseOf(a); lease.Addr.IsValid() {
		e.Addrs = []netip.Prefix{lease.Addr}
	}
	return a.PortAddresses(a.WithIPv6(e))
}

// HasOtherInterface reports whether a's sandbox has a further attachment, on any network.
func (s *Store) HasOtherInterface(a Attachment) bool { return len(s.OtherInterfaces(a)) > 0 }

// OtherInterfaces returns the other attachments of a's sandbox, on any network.
func (s *Store) OtherInterfaces(a Attachment) []Attachment {
	return slices.DeleteFunc(s.Group(podGroup(a.Namespace, a.Pod)), func(other Attachment) bool {
		return other.ContainerID != a.ContainerID || other.IfName == a.IfName
	})
}

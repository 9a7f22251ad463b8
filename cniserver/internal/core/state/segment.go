// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Segment is a broadcast domain that reaches beyond the node.
type Segment = segment.Segment

// SegmentOf returns the segment of a link.
func SegmentOf(link podnet.NIC) Segment {
	return segment.Of(link.Topology, link.Network, link.PhysicalNetwork, link.VLAN)
}

// Segment returns the segment that the attachment is on.
func (a Attachment) Segment() Segment { return SegmentOf(a.Link()) }

// Layer3 says how a pod on a layer3 network reaches the pods of other nodes. Router can change only while the pod has no lease.
type Layer3 struct {
	// Subnets covers the subnets of all nodes, and Router is the router of the pod's node.
	Subnets netip.Prefix `json:"subnets"`
	Router  netip.Addr   `json:"router"`
}

// Layer3Of returns the zero value unless a router is that of a layer3 network.
func Layer3Of(r topology.Router) Layer3 {
	if !r.Layer3.IsValid() {
		return Layer3{}
	}
	return Layer3{Subnets: r.Layer3, Router: r.Gateway.Addr()}
}

// WithFrameBudget returns a context whose frames count toward the frame rate limit of the attachment's physical network.
// Once the ADD has succeeded, they go before those of workloads that are still starting.
func (a Attachment) WithFrameBudget(ctx context.Context) context.Context {
	if a.IsLive() {
		ctx = framebudget.Running(ctx)
	}
	return framebudget.For(ctx, a.Segment().Label(), a.Namespace)
}

// Link returns the link of the attachment, as podnet.NetConf.Link does for its network.
func (a Attachment) Link() podnet.NIC {
	return podnet.NIC{Network: a.Network, Topology: a.Topology, PhysicalNetwork: a.PhysicalNetwork, VLAN: a.VLAN}
}

// NIC returns what identifies a virtual machine's attachment in the annotation, or the zero NIC for a plain pod.
func (a Attachment) NIC() podnet.NIC {
	if !a.IsVM() {
		return podnet.NIC{}
	}
	nic := a.Link()
	nic.Interface = a.IfName
	nic.Tag = a.Tag
	if a.SourceVM != a.Namespace+"/"+a.VM {
		nic.Origin = a.SourceVM
	}
	return nic
}

// Uplink returns the settings of the attachment's network that follow its edits.
func (a Attachment) Uplink() uplink.Settings {
	return uplink.Settings{PhysicalNetwork: a.PhysicalNetwork, VLAN: a.VLAN, NextHop: a.RelayNextHop}
}

// UplinkAtAdd returns what Uplink has returned at the ADD.
func (a Attachment) UplinkAtAdd() uplink.Settings {
	if a.FirstUplink != nil {
		return *a.FirstUplink
	}
	return a.Uplink()
}

// HasFollowedEdit reports whether the attachment has ever had another uplink. Its lease may be from there, even if the edit was undone.
func (a Attachment) HasFollowedEdit() bool { return a.FirstUplink != nil }

// WithUplink returns the attachment after an edit of its network. A guest keeps its tag.
func (a Attachment) WithUplink(s uplink.Settings) Attachment {
	tag := a.GuestTag()
	a.FirstUplink = new(a.UplinkAtAdd())
	if s.PhysicalNetwork != a.PhysicalNetwork || s.VLAN != a.VLAN {
		a.MovedFrom = new(a.Uplink())
	}
	a.PhysicalNetwork = s.PhysicalNetwork
	a.VLAN = s.VLAN
	a.RelayNextHop = s.NextHop
	a.SetGuestTag(tag)
	return a
}

// IsTagged reports whether the attachment is a tagged VLAN of a guest's NIC.
func (a Attachment) IsTagged() bool { return trunk.IsVLAN(a.IfName) }

// GuestTag returns the tag with which the guest uses a tagged attachment. That is the VLAN that the network had when the VM started.
func (a Attachment) GuestTag() int { return cmp.Or(a.Tag, a.VLAN) }

// SetGuestTag sets what GuestTag returns for a tagged attachment. 0 stands for the attachment's VLAN.
func (a *Attachment) SetGuestTag(tag int) {
	a.Tag = 0
	if a.IsTagged() && tag != a.VLAN {
		a.Tag = tag
	}
}

// sharesTagWith reports whether two different attachments have the same tag on one NIC.
func (a Attachment) sharesTagWith(other Attachment) bool {
	return a.ContainerID == other.ContainerID && a.IfName != other.IfName &&
		a.IsTagged() && a.ParentKey() == other.ParentKey() && a.GuestTag() == other.GuestTag()
}

// ParentKey returns the key of the attachment whose NIC carries a tagged one.
func (a Attachment) ParentKey() string { return Key(a.ContainerID, trunk.ParentOf(a.IfName)) }

// VLANsOf returns the tagged attachments that an attachment's NIC carries.
func (s *Store) VLANsOf(a Attachment) []Attachment {
	return slices.DeleteFunc(s.OtherInterfaces(a), func(other Attachment) bool { return trunk.ParentOf(other.IfName) != a.IfName })
}

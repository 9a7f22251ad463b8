// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/uplink"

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
)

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

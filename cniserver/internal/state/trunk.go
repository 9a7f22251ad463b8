// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/trunk"
)

// IsTagged reports whether the attachment is a tagged VLAN of a guest's NIC.
func (a Attachment) IsTagged() bool { return trunk.IsVLAN(a.IfName) }

// ParentKey returns the key of the attachment whose NIC carries a tagged one.
func (a Attachment) ParentKey() string { return Key(a.ContainerID, trunk.ParentOf(a.IfName)) }

// VLANsOf returns the tagged attachments that an attachment's NIC carries.
func (s *Store) VLANsOf(a Attachment) []Attachment {
	return slices.DeleteFunc(s.OtherInterfaces(a), func(other Attachment) bool { return trunk.ParentOf(other.IfName) != a.IfName })
}

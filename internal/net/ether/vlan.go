// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ether

import (
	"encoding/binary"
	"slices"
)

const (
	// VLANTagLen is the length of a tag of IEEE 802.1Q.
	VLANTagLen = 4
	// VLANIDMask selects the VLAN in the last two bytes of a tag.
	VLANIDMask = 0x0fff

	typeVLAN = 0x8100
)

// WithVLANTag returns a frame with the tag of a VLAN, unless that is 0.
func WithVLANTag(frame []byte, vlan int) []byte {
	if vlan == 0 {
		return frame
	}
	return slices.Concat(frame[:12], binary.BigEndian.AppendUint32(nil, typeVLAN<<16|uint32(vlan)), frame[12:])
}

// CutVLANTag returns a frame without its outer tag, and the tag's VLAN. That is 0 if there is no tag.
func CutVLANTag(frame []byte) (untagged []byte, vlan int) {
	if len(frame) < HeaderLen+VLANTagLen || Type(frame) != typeVLAN {
		return frame, 0
	}
	return slices.Concat(frame[:12], frame[12+VLANTagLen:]), int(binary.BigEndian.Uint16(frame[HeaderLen:]) & VLANIDMask)
}

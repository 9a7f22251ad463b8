// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import "net"

// VirtualMACs returns the virtual MAC addresses that the controller has granted to the attachment.
func (a Attachment) VirtualMACs() (macs []net.HardwareAddr) {
	for _, text := range a.Static.Privileges().VirtualMACs {
		if mac, err := net.ParseMAC(text); err == nil {
			macs = append(macs, mac)
		}
	}
	return macs
}

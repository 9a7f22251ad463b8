// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"net"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpnak"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// SendNAK sends a NAK to a guest.
func (p *Prober) SendNAK(path Path, nak dhcpnak.NAK) error {
	return p.withGuest(path, func(c rawlink.Conn, _ net.HardwareAddr) error { return nak.Send(c.Send) })
}

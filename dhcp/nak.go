// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpnak"
)

// Refuse tells the client at the other end of link that it must no longer use the address that it
// has asked for. It answers the message xid with a NAK from the server with the given addresses.
func Refuse(link *Link, client net.HardwareAddr, xid [4]byte, server netip.Addr, serverHW net.HardwareAddr) error {
	nak := dhcpnak.NAK{XID: xid, ClientHW: client, ServerHW: serverHW, Server: server}
	if err := nak.Send(link.raw().Send); err != nil {
		return fmt.Errorf("send a NAK on %s: %w", link.raw().Name(), err)
	}
	return nil
}

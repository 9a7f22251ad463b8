// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package dhcpnak sends a DHCP client a NAK in the name of its server.
package dhcpnak

import (
	"net"
	"net/netip"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/iana"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// NAK is the answer to the REQUEST with the transaction ID XID.
type NAK struct {
	XID                [4]byte
	ClientHW, ServerHW net.HardwareAddr
	// Client is the source address of the REQUEST, or the zero Addr if it had none.
	Client, Server netip.Addr
}

// Send broadcasts the NAK (RFC 2131, 4.1). A client with an address also gets it by unicast, because systemd-networkd 252,
// NetworkManager and dhcpcd hear no broadcasts while they renew.
func (n NAK) Send(send func(frame []byte) error) error {
	m := &dhcpv4.DHCPv4{
		OpCode: dhcpv4.OpcodeBootReply, HWType: iana.HWTypeEthernet, TransactionID: n.XID, ClientHWAddr: n.ClientHW,
		Options: dhcpv4.Options{
			dhcpv4.OptionDHCPMessageType.Code():  {byte(dhcpv4.MessageTypeNak)},
			dhcpv4.OptionServerIdentifier.Code(): n.Server.AsSlice(),
		},
	}
	m.SetBroadcast()
	sendTo := func(hw net.HardwareAddr, addr netip.Addr) error {
		return send(ether.UDPFrame(n.ServerHW, hw, netip.AddrPortFrom(n.Server, dhcpv4.ServerPort), netip.AddrPortFrom(addr, dhcpv4.ClientPort), m.ToBytes()))
	}
	err := sendTo(ether.Broadcast(), netip.AddrFrom4([4]byte{255, 255, 255, 255}))
	if err != nil || !n.Client.Is4() {
		return err
	}
	return sendTo(n.ClientHW, n.Client)
}

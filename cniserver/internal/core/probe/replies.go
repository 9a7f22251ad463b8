// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// dhcpSnapLen is enough for a tagged frame with a DHCP message.
const dhcpSnapLen = 1600

// ServerReply is a message from a DHCP server.
type ServerReply struct {
	VLAN int
	// From has the server's identifier, and the MAC address of the server or its relay.
	From        Neighbor
	Transaction Transaction
	IsOffer     bool
	// Lease is the address that the server offers or grants to a client without one, or else the zero Prefix.
	Lease   netip.Prefix
	Gateway netip.Addr
}

// Transaction identifies the request that a reply answers.
type Transaction struct {
	ID     dhcpv4.TransactionID
	Client string
}

// ListenToServers calls see with each DHCP reply that arrives on an uplink, until ctx ends or the uplink goes down. These are
// the replies to the node's own clients, and the broadcasts for all others.
func (p *Prober) ListenToServers(ctx context.Context, uplink vswitch.UplinkInterface, see func(ServerReply)) error {
	socket, err := p.links.TapUplink(uplink.Name, serverReplyFilter(), false)
	if err != nil {
		return fmt.Errorf("listen on uplink %s: %w", uplink.Name, err)
	}
	readFrames(ctx, socket, dhcpSnapLen, func(frame []byte, _ bool) {
		if reply, ok := parseServerReply(frame); ok {
			see(reply)
		}
	})
	return nil
}

// serverReplyFilter passes UDP to port 68, unless the packet has IP options. The register X holds the length of the VLAN tag.
func serverReplyFilter() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadConstant{Dst: bpf.RegX},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_8021Q, SkipTrue: 1},
		bpf.LoadConstant{Dst: bpf.RegX, Val: ether.VLANTagLen},
		bpf.LoadIndirect{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeIPv4, SkipTrue: 5},
		bpf.LoadIndirect{Off: ether.HeaderLen + 9, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.ProtocolUDP, SkipTrue: 3},
		bpf.LoadIndirect{Off: ether.HeaderLen + ipv4HeaderLen + 2, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: dhcpv4.ClientPort, SkipTrue: 1},
		bpf.RetConstant{Val: dhcpSnapLen},
		bpf.RetConstant{},
	}
}

// parseServerReply decodes a frame, which may have a VLAN tag.
func parseServerReply(tagged []byte) (ServerReply, bool) {
	frame, vlan := ether.CutVLANTag(tagged)
	d, ok := ether.ParseDatagram(frame)
	if !ok || d.To != dhcpv4.ClientPort {
		return ServerReply{}, false
	}
	m, err := dhcp.Decode(d.Payload)
	if err != nil || m.OpCode != dhcpv4.OpcodeBootReply {
		return ServerReply{}, false
	}
	server, _ := dhcp.ServerID(m)
	reply := ServerReply{
		VLAN: vlan, From: Neighbor{Addr: cmp.Or(server, d.Sender), MAC: slices.Clone(frame[6:12])},
		Transaction: Transaction{m.TransactionID, m.ClientHWAddr.String()}, IsOffer: m.MessageType() == dhcpv4.MessageTypeOffer,
	}
	addr, _ := netip.AddrFromSlice(m.YourIPAddr)
	isFirstAck := m.MessageType() == dhcpv4.MessageTypeAck && m.ClientIPAddr.Equal(net.IPv4zero)
	if dhcp.IsHost(addr) && (reply.IsOffer || isFirstAck) {
		length, _ := dhcp.PrefixLength(m.Options, netip.Prefix{})
		reply.Lease = netip.PrefixFrom(addr, length)
		reply.Gateway = dhcp.Gateway(m.Options, addr)
	}
	return reply, dhcp.IsHost(reply.From.Addr)
}

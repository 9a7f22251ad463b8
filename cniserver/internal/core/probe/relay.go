// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"sync"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// maxRelayedMessages limits the result of OverhearRelay, since any host on the VLAN can send such messages.
const maxRelayedMessages = 256

// OverhearRelay returns the distinct DHCP messages of some clients that pass the uplinks of a VLAN until ctx ends. It sends nothing.
// An empty result proves nothing, because the node can't listen on every kind of uplink.
func (p *Prober) OverhearRelay(ctx context.Context, on state.Segment, clients []string) (seen []evidence.RelayedMessage) {
	uplinks, _ := p.links.UplinkInterfaces(ctx, on.PhysicalNetwork) // Other checks report a missing bridge.
	var mu sync.Mutex
	note := func(tagged []byte, isOutgoing bool) {
		frame, vlan := ether.CutVLANTag(tagged)
		m, ok := parseRelayed(frame)
		if !ok || vlan != on.VLAN || m.IsReply == isOutgoing || !slices.Contains(clients, m.Client) {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if len(seen) < maxRelayedMessages && !slices.Contains(seen, m) {
			seen = append(seen, m)
		}
	}
	var listeners panics.Group
	for _, uplink := range uplinks {
		if socket, err := p.links.TapUplink(uplink.Name, udpFilter(dhcpv4.ServerPort, dhcpv4.ClientPort), true); err == nil {
			listeners.Go(func() { readFrames(ctx, socket, dhcpSnapLen, note) })
		}
	}
	listeners.Wait()
	return seen
}

// parseRelayed decodes an untagged frame that has passed udpFilter. Of a fragmented message it reads the first packet.
func parseRelayed(frame []byte) (m evidence.RelayedMessage, ok bool) {
	const (
		relayOffset, clientOffset, macSize = 24, 28, 6
		moreFragments, fragmentOffset      = 0x2000, 0x1fff
		versionAndLength                   = 4<<4 | ipv4HeaderLen/4
	)
	if len(frame) < ether.HeaderLen+ipv4HeaderLen+ether.UDPHeaderLen+clientOffset+macSize {
		return m, false
	}
	be := binary.BigEndian
	ip := frame[ether.HeaderLen:]
	udp := ip[ipv4HeaderLen:]
	payload := udp[ether.UDPHeaderLen:]
	fragment := be.Uint16(ip[6:])
	m = evidence.RelayedMessage{
		Client:       net.HardwareAddr(payload[clientOffset:][:macSize]).String(),
		IsReply:      dhcpv4.OpcodeType(payload[0]) == dhcpv4.OpcodeBootReply,
		From:         netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip[12:])), be.Uint16(udp)),
		To:           netip.AddrPortFrom(netip.AddrFrom4([4]byte(ip[16:])), be.Uint16(udp[2:])),
		Relay:        netip.AddrFrom4([4]byte(payload[relayOffset:])),
		IsFragmented: fragment&moreFragments != 0,
	}
	if ip[0] != versionAndLength || fragment&fragmentOffset != 0 {
		return m, false
	}
	if m.IsFragmented || !m.IsReply {
		return m, true
	}
	reply, err := dhcp.Decode(payload)
	if err != nil {
		return m, false
	}
	m.Server, _ = dhcp.ServerID(reply)
	kind := reply.MessageType()
	if addr, _ := netip.AddrFromSlice(reply.YourIPAddr); dhcp.IsHost(addr) && (kind == dhcpv4.MessageTypeOffer || kind == dhcpv4.MessageTypeAck) {
		length, _ := reply.SubnetMask().Size()
		m.Offer = netip.PrefixFrom(addr, length)
	}
	return m, true
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

// arpSnapLen is enough for a tagged ARP packet.
const arpSnapLen = 64

// tap is a packet socket for the ARP on an uplink. It receives frames before Open vSwitch does, and sends past it.
type tap struct {
	vswitch.UplinkInterface
	socket rawlink.Socket
}

func (p *Prober) openTap(uplink vswitch.UplinkInterface, withOutgoing bool) (*tap, error) {
	socket, err := p.links.TapUplink(uplink.Name, []bpf.Instruction{
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_8021Q, SkipTrue: 1},
		bpf.LoadAbsolute{Off: 12 + ether.VLANTagLen, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeARP, SkipTrue: 1},
		bpf.RetConstant{Val: arpSnapLen},
		bpf.RetConstant{},
	}, withOutgoing)
	if err != nil {
		return nil, fmt.Errorf("listen on uplink %s: %w", uplink.Name, err)
	}
	return &tap{UplinkInterface: uplink, socket: socket}, nil
}

// Listen calls see with each ARP packet that arrives on an uplink, until ctx ends or the uplink goes down.
func (p *Prober) Listen(ctx context.Context, uplink vswitch.UplinkInterface, see func(ARP)) error {
	t, err := p.openTap(uplink, false)
	if err != nil {
		return err
	}
	t.listen(ctx, see)
	return nil
}

// Overhear calls see with the ARP packets that arrive on a segment, one at a time, until ctx ends. It misses some during a flood.
func (p *Prober) Overhear(ctx context.Context, on state.Segment, see func(ARP)) error {
	const pause = 2 * time.Millisecond
	uplinks, err := p.links.UplinkInterfaces(ctx, on.PhysicalNetwork)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	pass := func(packet ARP) {
		mu.Lock()
		defer mu.Unlock()
		if packet.VLAN == on.VLAN && !packet.IsOutgoing {
			see(packet)
		}
	}
	var listeners panics.Group
	errs := make([]error, len(uplinks))
	for i, uplink := range uplinks {
		listeners.Go(func() {
			errs[i] = p.Listen(ctx, uplink, func(packet ARP) {
				pass(packet)
				time.Sleep(pause)
			})
		})
	}
	listeners.Wait()
	return errors.Join(errs...)
}

// listen calls see with each packet, until ctx ends or the uplink goes down. Then it closes the tap.
func (t *tap) listen(ctx context.Context, see func(ARP)) {
	readFrames(ctx, t.socket, arpSnapLen, func(frame []byte, isOutgoing bool) {
		if packet, ok := parseARP(frame); ok {
			packet.IsOutgoing = isOutgoing
			packet.IsAdmitted = !isOutgoing && !t.IsInactive && !t.DropsOwnFrames
			see(packet)
		}
	})
}

// readFrames calls see with the start of each frame, until ctx ends or the socket fails. Then it closes the socket.
func readFrames(ctx context.Context, socket rawlink.Socket, snapLen int, see func(frame []byte, isOutgoing bool)) {
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	frame := make([]byte, snapLen)
	for {
		length, isOutgoing, err := socket.ReadFrame(frame)
		if err != nil {
			return
		}
		see(frame[:length], isOutgoing)
	}
}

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
	socket, err := p.links.TapUplink(uplink.Name, udpFilter(dhcpv4.ClientPort, dhcpv4.ClientPort), false)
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

// udpFilter passes UDP to a range of ports, unless the packet has IP options. The register X holds the length of the VLAN tag.
func udpFilter(firstPort, lastPort uint32) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadConstant{Dst: bpf.RegX},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_8021Q, SkipTrue: 1},
		bpf.LoadConstant{Dst: bpf.RegX, Val: ether.VLANTagLen},
		bpf.LoadIndirect{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeIPv4, SkipTrue: 6},
		bpf.LoadIndirect{Off: ether.HeaderLen + 9, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.ProtocolUDP, SkipTrue: 4},
		bpf.LoadIndirect{Off: ether.HeaderLen + ipv4HeaderLen + 2, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: firstPort, SkipTrue: 2},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: lastPort, SkipTrue: 1},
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/bench/times"
)

const (
	// headers6 is the length of the IPv6 and UDP headers before a message.
	headers6 = 48
	// askingTime is how long a client waits for another host that has its address (RFC 4862, 5.1).
	askingTime = time.Second
)

// ipv6 measures leases of IPv6 addresses. All are started at once, since each takes at least askingTime. That time
// doesn't count: it is the same for all.
func (b *bench) ipv6(ctx context.Context) error {
	pods := b.network.pods
	if err := serveIPv6(pods); err != nil {
		return err
	}
	b.server.more = []string{"--dhcp-range=fd00:66::1:0,fd00:66::1:ffff,64,3600"}
	r := row{
		figure: fmt.Sprintf("%d leases by DHCPv6 at a time, without the %v in which others may object", len(pods), askingTime),
		goal:   "≤ 1.2 × bare",
	}
	progress("%s", r.figure)
	engine := func(ctx context.Context) (client, error) {
		c, err := b.newEngine(ctx)
		if err != nil {
			return nil, err
		}
		return engine6{c.(*engine)}, nil
	}
	all := entrants{engine, nil, func(context.Context) (client, error) { return &bare6{}, nil }}
	took, err := b.contest(ctx, all, len(pods), func(c client, t *times.Times) error {
		began := time.Now()
		g, ctx := errgroup.WithContext(ctx)
		for _, p := range pods {
			g.Go(func() error { return c.acquire(ctx, p) })
		}
		err := g.Wait()
		*t = append(*t, time.Since(began)-askingTime)
		return err
	})
	if err != nil {
		return err
	}
	r.fill(&took, func(t times.Times) string { return fmt.Sprintf("%.0f ms", times.Milliseconds(t.Median())) })
	r.met = r.ratio > 0 && r.ratio <= 1.2
	b.table.add(r)
	return nil
}

// serveIPv6 gives the bridge IPv6. The pods have none, so it also adds their neighbour entries.
func serveIPv6(pods []*pod) error {
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/"+bridgeName+"/disable_ipv6", []byte("0"), 0); err != nil {
		return err
	}
	if out, err := exec.Command("ip", "addr", "replace", "fd00:66::1/64", "dev", bridgeName, "nodad").CombinedOutput(); err != nil {
		return fmt.Errorf("IPv6 on %s: %w: %s", bridgeName, err, out)
	}
	bridge, err := netlink.LinkByName(bridgeName)
	if err != nil {
		return err
	}
	for _, p := range pods {
		n := &netlink.Neigh{LinkIndex: bridge.Attrs().Index, State: netlink.NUD_PERMANENT, IP: podnet.LinkLocal(p.hw).AsSlice(), HardwareAddr: p.hw}
		if err := netlink.NeighSet(n); err != nil {
			return fmt.Errorf("neighbour %s: %w", p.name, err)
		}
	}
	return nil
}

// engine6 is engine for IPv6.
type engine6 struct{ *engine }

func (e engine6) acquire(ctx context.Context, p *pod) error {
	_, err := e.keeper.Acquire(ctx, p.name, dhcp.Client{Netns: p.netns, IfName: podDevice, Config: dhcp.Config{HardwareAddr: p.hw, IPv6: true}})
	return err
}

// bare6 is bare for IPv6: two messages and their answers, a neighbour solicitation, and a wait.
type bare6 struct {
	closing sync.WaitGroup
}

func (b *bare6) acquire(ctx context.Context, p *pod) error {
	var conn *packet.Conn
	err := ns.WithNetNSPath(p.netns, func(ns.NetNS) error {
		filter, err := bpf.Assemble([]bpf.Instruction{
			bpf.LoadAbsolute{Off: 6, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_UDP, SkipTrue: 3},
			bpf.LoadAbsolute{Off: 42, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: dhcpv6.DefaultClientPort, SkipTrue: 1},
			bpf.RetConstant{Val: 0xffff},
			bpf.RetConstant{Val: 0},
		})
		if err != nil {
			return err
		}
		conn, err = packet.Listen(&net.Interface{Index: p.link.Attrs().Index}, packet.Datagram, unix.ETH_P_IPV6, &packet.Config{Filter: filter})
		return err
	})
	if err != nil {
		return fmt.Errorf("socket of pod %s: %w", p.name, err)
	}
	defer b.closing.Go(func() { conn.Close() })
	solicit, err := dhcpv6.NewSolicit(p.hw)
	if err != nil {
		return err
	}
	advertise, err := exchange6(ctx, conn, p.hw, solicit, dhcpv6.MessageTypeAdvertise)
	if err != nil {
		return fmt.Errorf("offer for pod %s: %w", p.name, err)
	}
	request, err := dhcpv6.NewRequestFromAdvertise(advertise)
	if err != nil {
		return err
	}
	reply, err := exchange6(ctx, conn, p.hw, request, dhcpv6.MessageTypeReply)
	if err != nil {
		return fmt.Errorf("lease for pod %s: %w", p.name, err)
	}
	addr := reply.Options.OneIANA().Options.OneAddress().IPv6Addr.To16()
	group := net.HardwareAddr{0x33, 0x33, 0xff, addr[13], addr[14], addr[15]}
	if _, err := conn.WriteTo(whoHas6(p.hw, addr), &packet.Addr{HardwareAddr: group}); err != nil {
		return err
	}
	select {
	case <-time.After(askingTime):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (b *bare6) close() error {
	b.closing.Wait()
	return nil
}

// exchange6 sends a message repeatedly until it gets an answer of this type that has an address.
func exchange6(ctx context.Context, conn *packet.Conn, hw net.HardwareAddr, m *dhcpv6.Message, want dhcpv6.MessageType) (*dhcpv6.Message, error) {
	datagram, buf := toServers6(hw, m.ToBytes()), make([]byte, 1500)
	to := &packet.Addr{HardwareAddr: net.HardwareAddr{0x33, 0x33, 0, 1, 0, 2}}
	for ctx.Err() == nil {
		if _, err := conn.WriteTo(datagram, to); err != nil {
			return nil, err
		}
		if err := conn.SetReadDeadline(time.Now().Add(resendTime)); err != nil {
			return nil, err
		}
		for {
			n, _, err := conn.ReadFrom(buf)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return nil, err
			}
			answer, err := dhcpv6.MessageFromBytes(buf[min(n, headers6):n])
			if err != nil || answer.TransactionID != m.TransactionID || answer.MessageType != want {
				continue
			}
			if ia := answer.Options.OneIANA(); ia != nil && ia.Options.OneAddress() != nil {
				return answer, nil
			}
		}
	}
	return nil, context.Cause(ctx)
}

// toServers6 returns the IPv6 packet in which a client sends a message to all servers.
func toServers6(hw net.HardwareAddr, message []byte) []byte {
	be := binary.BigEndian
	udp := be.AppendUint16(be.AppendUint16(nil, dhcpv6.DefaultClientPort), dhcpv6.DefaultServerPort)
	udp = append(be.AppendUint16(udp, uint16(len(message)+8)), 0, 0)
	return packet6(hw, netip.MustParseAddr("ff02::1:2"), unix.IPPROTO_UDP, append(udp, message...), 6)
}

// whoHas6 returns the neighbour solicitation for an address.
func whoHas6(hw net.HardwareAddr, addr net.IP) []byte {
	group := netip.MustParseAddr("ff02::1:ff00:0").As16()
	copy(group[13:], addr[13:])
	return packet6(hw, netip.AddrFrom16(group), unix.IPPROTO_ICMPV6, append([]byte{135, 0, 0, 0, 0, 0, 0, 0}, addr...), 2)
}

// packet6 returns an IPv6 packet from a client's link-local address. The payload's checksum is at checksumAt.
func packet6(hw net.HardwareAddr, to netip.Addr, protocol byte, payload []byte, checksumAt int) []byte {
	be := binary.BigEndian
	p := []byte{0x60, 0, 0, 0, byte(len(payload) >> 8), byte(len(payload)), protocol, 255}
	p = append(append(p, podnet.LinkLocal(hw).AsSlice()...), to.AsSlice()...)
	p = append(p, payload...)
	sum := uint32(protocol) + uint32(len(payload))
	for i := 8; i < len(p); i++ {
		sum += uint32(p[i]) << (8 * (1 - i%2))
	}
	sum = sum>>16 + sum&0xffff
	sum = sum>>16 + sum&0xffff
	be.PutUint16(p[40+checksumAt:], ^uint16(sum))
	return p
}

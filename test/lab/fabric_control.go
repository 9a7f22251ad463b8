// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// The control plane of a fabric takes the place of BGP: it copies what one leaf learns into the tables of all.

const (
	// gatewayInterval is how often the control plane reads the addresses of Phys.Bridge, which it knows without a frame.
	gatewayInterval = 100 * time.Millisecond
	longestFrame    = 1514
)

// routes is what the leaves know.
type routes struct {
	macOf map[netip.Addr]net.HardwareAddr
	// leafOf is indexed by MAC address. It lacks the hosts on Phys.Bridge.
	leafOf map[string]leaf
	// outdated has the leaves that were cut off from Phys.Bridge, and so have lost or missed routes.
	outdated map[leaf]bool
}

func newRoutes() routes {
	return routes{macOf: map[netip.Addr]net.HardwareAddr{}, leafOf: map[string]leaf{}, outdated: map[leaf]bool{}}
}

// neighborPacket is an ARP packet, or a neighbor solicitation or advertisement.
type neighborPacket struct {
	// mac and sender are the pair of addresses that the packet shows.
	mac            net.HardwareAddr
	sender, target netip.Addr
}

func parseNeighborPacket(frame []byte) (neighborPacket, bool) {
	if arp, ok := ether.ParseARP(frame); ok {
		return neighborPacket{arp.SenderMAC, arp.Sender, arp.Target}, true
	}
	kind, target, from, mac, ok := ether.ParseNeighbor(frame)
	if kind == ether.NeighborAdvertisement {
		return neighborPacket{mac, target, target}, ok
	}
	return neighborPacket{mac, from, target}, ok && kind == ether.NeighborSolicitation
}

// listenOnAllPorts opens a socket for the ARP and ICMPv6 that arrives on any device of a namespace.
func listenOnAllPorts(in *namespace) (socket *os.File, err error) {
	const buffer = 4 << 20
	filter := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 6},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.TypeARP, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeIPv6, SkipTrue: 3},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 1}, // next header
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.ProtocolICMPv6, SkipTrue: 1},
		bpf.RetConstant{Val: longestFrame},
		bpf.RetConstant{},
	}
	err = ns.WithNetNSPath(in.path(), func(ns.NetNS) error {
		fd, err := ether.OpenPacketSocket("lo", buffer, filter)
		if err != nil {
			return err
		}
		socket = os.NewFile(uintptr(fd), "packet socket on the leaves")
		return unix.Bind(fd, &unix.SockaddrLinklayer{}) // the index 0 stands for all devices
	})
	return socket, err
}

// runControlPlane handles the frames of all leaves in the order of their arrival, until ctx ends.
func (f *fabric) runControlPlane(ctx context.Context) error {
	raw, err := f.socket.SyscallConn()
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := errors.Join(f.learnGateway(), f.updateOutdatedLeaves(), f.socket.SetReadDeadline(time.Now().Add(gatewayInterval))); err != nil {
			return err
		}
		var failure error
		err := raw.Read(func(fd uintptr) bool {
			failure = f.handleFrames(int(fd))
			return failure != nil
		})
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return cmp.Or(failure, err)
		}
	}
	return nil
}

// handleFrames handles the frames that wait at the socket.
func (f *fabric) handleFrames(fd int) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for {
		frame := make([]byte, longestFrame)
		length, from, err := unix.Recvfrom(fd, frame, 0)
		if errors.Is(err, unix.EAGAIN) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := f.handleFrame(fd, from.(*unix.SockaddrLinklayer).Ifindex, frame[:length]); err != nil {
			return err
		}
	}
}

func (f *fabric) handleFrame(fd, port int, frame []byte) error {
	p, ok := parseNeighborPacket(frame)
	i := slices.IndexFunc(f.leaves, func(l leaf) bool { return port == l.access || port == l.spine })
	if !ok || i < 0 {
		return nil
	}
	at := f.leaves[i]
	source := net.HardwareAddr(frame[6:12])
	if port == at.spine {
		if _, isBehindLeaf := f.leafOf[source.String()]; isBehindLeaf {
			return nil
		}
		return f.learn(p.sender, p.mac)
	}
	if f.physLinks.NeighSet(forwardingEntry(at.atSite, source)) != nil {
		return nil // the leaf's port is down, so nobody else hears of the host
	}
	f.leafOf[source.String()] = at
	err := errors.Join(f.advertiseMAC(source), f.learn(p.sender, p.mac))
	if port, out := f.react(at, p, frame); out != nil {
		_ = unix.Sendto(fd, out, 0, &unix.SockaddrLinklayer{Ifindex: port}) // a switch may lose frames
	}
	return err
}

// react returns what a leaf sends for a frame from its node that its bridge has neither answered nor flooded, or else nil.
func (f *fabric) react(at leaf, p neighborPacket, frame []byte) (port int, out []byte) {
	holder := f.macOf[p.target]
	switch isUnicast := frame[0]&1 == 0; {
	case isUnicast:
		return 0, nil
	case p.sender == p.target:
		return at.spine, frame
	case !p.sender.IsUnspecified() || f.kind == FabricSwallowing:
		return 0, nil
	case holder == nil:
		return at.spine, frame
	case f.leafOf[holder.String()] == at:
		return 0, nil
	case p.target.Is6():
		return at.access, ether.AnnouncementFrame(holder, p.target)
	}
	return at.access, ether.ARPFrame(ether.ARPOpReply, p.mac, holder, p.target, p.mac, p.sender)
}

func (f *fabric) learnGateway() error {
	gateway, err := f.physLinks.LinkByName(f.bridge)
	if err != nil {
		return err
	}
	addrs, err := f.physLinks.AddrList(gateway, netlink.FAMILY_ALL)
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil // the next interval reads them again
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	err = errors.Join(err, f.advertiseMAC(gateway.Attrs().HardwareAddr)) // this also finds the leaves that are cut off
	for _, each := range addrs {
		addr, _ := netip.AddrFromSlice(each.IP)
		err = errors.Join(err, f.learn(addr.Unmap(), gateway.Attrs().HardwareAddr))
	}
	return err
}

// learn advertises a pair of addresses, if it is new and a host can have it.
func (f *fabric) learn(addr netip.Addr, mac net.HardwareAddr) error {
	isOfHost := (addr.IsGlobalUnicast() || addr.IsLinkLocalUnicast()) && mac[0]&1 == 0
	if !isOfHost || bytes.Equal(f.macOf[addr], mac) {
		return nil
	}
	f.macOf[addr] = mac
	return f.advertisePair(addr, mac)
}

func (f *fabric) advertisePair(addr netip.Addr, mac net.HardwareAddr) error {
	err := f.advertiseMAC(mac)
	for _, l := range f.leaves {
		entry := &netlink.Neigh{LinkIndex: l.bridge, IP: addr.AsSlice(), HardwareAddr: mac, State: netlink.NUD_NOARP, Flags: netlink.NTF_EXT_LEARNED}
		err = errors.Join(err, f.links.NeighSet(entry))
	}
	return err
}

// advertiseMAC tells all leaves but its own that a MAC address is elsewhere.
func (f *fabric) advertiseMAC(mac net.HardwareAddr) error {
	for _, l := range f.leaves {
		if err := f.advertiseTo(l, mac); err != nil {
			return err
		}
	}
	return nil
}

func (f *fabric) advertiseTo(l leaf, mac net.HardwareAddr) error {
	if l == f.leafOf[mac.String()] || f.outdated[l] {
		return nil
	}
	err := f.links.NeighSet(forwardingEntry(l.spine, mac))
	if errors.Is(err, unix.EPERM) { // A port without a carrier loses its entries, and takes no new ones.
		f.outdated[l] = true
		return nil
	}
	return err
}

// updateOutdatedLeaves gives a leaf that is connected again all routes, as a new BGP session does. They replace its entries for
// hosts that have moved away (FRR, zebra/zebra_evpn_mac.c). With such an entry, Linux neither answers nor floods a request.
func (f *fabric) updateOutdatedLeaves() (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.leaves {
		if !f.outdated[l] {
			continue
		}
		delete(f.outdated, l)
		for _, mac := range f.macOf {
			err = errors.Join(err, f.advertiseTo(l, mac))
		}
	}
	return err
}

// forwardingEntry returns an entry for a bridge's table, which the next frame from the MAC address can move.
func forwardingEntry(port int, mac net.HardwareAddr) *netlink.Neigh {
	return &netlink.Neigh{Family: unix.AF_BRIDGE, LinkIndex: port, HardwareAddr: mac, State: netlink.NUD_REACHABLE, Flags: netlink.NTF_MASTER}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A guest can send from an address without any ARP or neighbor discovery from it: it has resolved its peer from another
// address, or has a permanent entry for it. So on a network that is open to adoption, the node samples the sources of
// the guest's IP packets. A source alone proves nothing, since the guest may be forwarding the packet. The node asks the
// guest for the address, and the watcher sees the answer like any other use of it.
//
// The samples have a socket of their own, so that they can't crowd DHCP messages out of the watcher's.

const (
	// sampleInterval is how long a sampled source is ignored, and maxSamples how many are sampled within that time.
	sampleInterval = 10 * time.Second
	maxSamples     = 32

	// These are the offsets of the source addresses in a frame. sampleSize is enough for both.
	sourceOffset4 = ether.HeaderLen + 12
	sourceOffset6 = ether.HeaderLen + 8
	sampleSize    = sourceOffset6 + net.IPv6len
)

// syncListener starts or ends the sourceListener of a port. The caller holds the ports' mutex.
func (g *Tracker) syncListener(ctx context.Context, key string, p *guestPort, background *sync.WaitGroup) {
	ad := p.adoption
	if !p.mayAdopt() || !ad.Offer().Open {
		ad.endListener()
		return
	}
	if ad.stopListening != nil {
		return
	}
	ctx, ad.stopListening = context.WithCancel(ctx)
	background.Go(func() {
		a, _ := g.attachments.Get(key)
		err := listenForSources(ctx, a.HostIfName, a.HardwareAddr(), func(addr netip.Addr) bool { return g.isUnknownSource(key, addr) })
		if err != nil && ctx.Err() == nil {
			g.log.Warn("can't sample a guest's packets; only its ARP and neighbor discovery will show new addresses", "key", key, "err", err)
		}
	})
}

func (ad *portAdoption) endListener() {
	if ad.stopListening != nil {
		ad.stopListening()
		ad.stopListening = nil
	}
}

// isUnknownSource reports whether a guest should be asked for an address from which it has sent a packet.
func (g *Tracker) isUnknownSource(key string, addr netip.Addr) (unknown bool) {
	a, _ := g.attachments.Get(key)
	if !addr.IsGlobalUnicast() || a.IPv6 != nil && slices.ContainsFunc(a.IPv6.Addrs, func(p netip.Prefix) bool { return p.Addr() == addr }) {
		return false
	}
	g.ports.withAdoption(key, func(p *guestPort, _ time.Time) { unknown = p.isUnknownSource(addr) })
	return unknown
}

// isUnknownSource reports whether an address is neither known as the guest's own nor one that adoption ignores.
func (p *guestPort) isUnknownSource(addr netip.Addr) bool {
	ad := p.adoption
	isOwn := ad.Offer().Grants(addr) || slices.Contains(ad.static, addr) || p.isLeased(addr)
	// A router would answer for the addresses of its other interfaces, which it may send from but not claim by ARP.
	isRouted := podnet.PrefixesCover(ad.routed, netip.PrefixFrom(addr, addr.BitLen()))
	isIgnored := (isRouted || addr.Is6() && ad.NoIPv6) && !ad.Covers(addr)
	return !isOwn && !isIgnored
}

// sourceListener samples the source addresses of a guest's IP packets at the node's end of its interface.
type sourceListener struct {
	socket     *os.File
	guest, own net.HardwareAddr
	// sampled are the sources of the current sampleInterval.
	sampled []netip.Addr
}

// listenForSources asks a guest for each sampled source for which isUnknown returns true. It runs until ctx ends.
func listenForSources(ctx context.Context, ifname string, guest net.HardwareAddr, isUnknown func(netip.Addr) bool) error {
	l, err := openSourceListener(ifname, guest)
	if err != nil {
		return err
	}
	defer l.socket.Close()
	stop := context.AfterFunc(ctx, func() { l.socket.Close() })
	defer stop()
	for {
		addr, err := l.next()
		if err != nil {
			return err
		}
		if isUnknown(addr) {
			l.ask(addr)
		}
	}
}

func openSourceListener(ifname string, guest net.HardwareAddr) (*sourceListener, error) {
	if len(guest) != 6 {
		return nil, fmt.Errorf("%q is not an Ethernet address", guest)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open packet socket: %w", err)
	}
	if err := ether.BindPacketSocket(fd, ifname, incomingSourceFilter(guest, nil)); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	name, err := unix.Getsockname(fd)
	link, ok := name.(*unix.SockaddrLinklayer)
	if !ok {
		return nil, errors.Join(fmt.Errorf("read the MAC address of %s", ifname), err, unix.Close(fd))
	}
	return &sourceListener{socket: os.NewFile(uintptr(fd), ifname), guest: guest, own: link.Addr[:6]}, nil
}

// next waits for a source that has not been sampled in the current sampleInterval.
func (l *sourceListener) next() (netip.Addr, error) {
	frame := make([]byte, sampleSize)
	for {
		n, err := l.socket.Read(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = l.setSampled(nil)
		}
		if err != nil && !errors.Is(err, unix.ENETDOWN) { // the interface may come up again
			return netip.Addr{}, err
		}
		addr := sourceOf(frame[:n])
		if addr.IsValid() && len(l.sampled) < maxSamples && !slices.Contains(l.sampled, addr) {
			return addr, l.setSampled(append(l.sampled, addr))
		}
	}
}

// setSampled makes the kernel ignore these sources. The first one begins a sampleInterval.
func (l *sourceListener) setSampled(sampled []netip.Addr) error {
	l.sampled = sampled
	var err error
	switch len(sampled) {
	case 0:
		err = l.socket.SetReadDeadline(time.Time{})
	case 1:
		err = l.socket.SetReadDeadline(time.Now().Add(sampleInterval))
	}
	if err != nil {
		return err
	}
	conn, err := l.socket.SyscallConn()
	if err != nil {
		return err
	}
	var attachErr error
	err = conn.Control(func(fd uintptr) { attachErr = ether.AttachFilter(int(fd), incomingSourceFilter(l.guest, sampled)) })
	return errors.Join(err, attachErr)
}

// ask sends the guest one request for an address. If that is lost, the next sample repeats it.
func (l *sourceListener) ask(addr netip.Addr) {
	if addr.Is4() {
		_, _ = l.socket.Write(ether.ARPRequest(l.own, netip.IPv4Unspecified(), addr))
		return
	}
	_, _ = l.socket.Write(ether.SolicitationFrame(l.own, ether.LinkLocal(l.own), addr))
}

// sourceOf returns the source address of the IP packet in a frame, or the zero Addr if there is none.
func sourceOf(frame []byte) netip.Addr {
	switch {
	case len(frame) >= sourceOffset4+net.IPv4len && ether.Type(frame) == unix.ETH_P_IP:
		return netip.AddrFrom4([4]byte(frame[sourceOffset4:]))
	case len(frame) >= sourceOffset6+net.IPv6len && ether.Type(frame) == unix.ETH_P_IPV6:
		return netip.AddrFrom16([16]byte(frame[sourceOffset6:]))
	}
	return netip.Addr{}
}

// incomingSourceFilter returns sourceFilter for the frames that the guest sends without a VLAN tag.
func incomingSourceFilter(guest net.HardwareAddr, sampled []netip.Addr) []bpf.Instruction {
	return append([]bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 2},
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}, sourceFilter(guest, sampled)...)
}

// sourceFilter returns the BPF program that accepts IP packets from a MAC address, unless their source has been sampled.
func sourceFilter(guest net.HardwareAddr, sampled []netip.Addr) []bpf.Instruction {
	drop, accept := bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: sampleSize}
	if len(sampled) >= maxSamples {
		return []bpf.Instruction{drop}
	}
	var ipv4, ipv6 []bpf.Instruction
	for _, addr := range sampled {
		if addr.Is4() {
			ipv4 = append(ipv4, dropIfEqual(sourceOffset4, addr.AsSlice())...)
		} else {
			ipv6 = append(ipv6, dropIfEqual(sourceOffset6, addr.AsSlice())...)
		}
	}
	ipv4 = append(ipv4, accept)
	ipv6 = append(ipv6, accept)
	return slices.Concat([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 6, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(guest), SkipFalse: 2},
		bpf.LoadAbsolute{Off: 10, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(binary.BigEndian.Uint16(guest[4:])), SkipTrue: 1},
		drop,
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IP, SkipFalse: uint8(len(ipv4))},
	}, ipv4, []bpf.Instruction{
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipTrue: 1},
		drop,
	}, ipv6)
}

// dropIfEqual returns BPF instructions that drop a frame if it has an address at an offset.
func dropIfEqual(offset uint32, addr []byte) (program []bpf.Instruction) {
	for word := range slices.Chunk(addr, 4) {
		rest := 2*len(addr)/4 - len(program) - 1 // the comparisons that follow, and the drop
		program = append(program,
			bpf.LoadAbsolute{Off: offset, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(word), SkipFalse: uint8(rest)},
		)
		offset += 4
	}
	return append(program, bpf.RetConstant{Val: 0})
}

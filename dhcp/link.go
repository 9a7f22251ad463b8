// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/ether"
)

// Link is an Ethernet interface that a client speaks from, maybe in another network namespace. The
// namespace lives at least until the Link is closed. A Link serves one Acquire or Release at a time.
type Link struct {
	name  string
	hw    net.HardwareAddr
	index int
	// inode identifies the namespace in which the Link was opened; empty for that of the caller.
	inode netnsInode
	// socket is a packet socket that is bound to the interface. It keeps the
	// namespace in which it was opened, so no goroutine or thread has to stay
	// there. All other requests to the interface go through it too.
	socket *os.File
	raw    syscall.RawConn
	buf    []byte
	// clientPort is the socket that occupies the client port, or -1.
	clientPort int
	// waited is set when a wait for a frame has timed out. received is the
	// interface's count of received frames at that time.
	waited   bool
	received uint64
}

// OpenLink opens the interface ifname in the network namespace at netnsPath, or in the current
// one if netnsPath is empty. It changes nothing on the interface, which need not be up yet.
func OpenLink(netnsPath, ifname string) (*Link, error) {
	return openLink(netnsPath, "", ifname, netip.Addr{}, clientFrames())
}

// openLink is OpenLink, but only for the namespace wanted, if that is not empty. It occupies the
// client port of the address own, if that is valid. The Link receives the frames that pass filter.
func openLink(netnsPath string, wanted netnsInode, ifname string, own netip.Addr, filter []bpf.Instruction) (*Link, error) {
	l := &Link{name: ifname, buf: make([]byte, 2048), clientPort: -1}
	open := func() error {
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // 0: no frames yet
		if err != nil {
			return fmt.Errorf("opening packet socket: %w", err)
		}
		l.socket = os.NewFile(uintptr(fd), "packet socket on "+ifname)
		if err = l.bind(fd, filter); err == nil && own.IsValid() {
			err = l.occupy(own)
		}
		if err == nil {
			l.raw, err = l.socket.SyscallConn()
		}
		if err != nil {
			return errors.Join(err, l.Close())
		}
		return nil
	}
	var err error
	if netnsPath == "" {
		err = open()
	} else {
		l.inode, err = inNetns(netnsPath, wanted, open)
	}
	if err != nil {
		return nil, fmt.Errorf("opening link %s in netns %q: %w", ifname, netnsPath, err)
	}
	return l, nil
}

// bind binds a new packet socket to the interface.
func (l *Link) bind(fd int, filter []bpf.Instruction) error {
	if err := ether.BindPacketSocket(fd, l.name, append(ownFrames(), filter...)); err != nil {
		return err
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		return fmt.Errorf("address of packet socket: %w", err)
	}
	addr, ok := bound.(*unix.SockaddrLinklayer)
	if !ok || addr.Hatype != unix.ARPHRD_ETHER || addr.Halen != 6 {
		return errors.New("not an Ethernet interface")
	}
	l.hw = bytes.Clone(addr.Addr[:6])
	l.index = addr.Ifindex
	return nil
}

// hear replaces the filter that the Link's frames have to pass.
func (l *Link) hear(filter []bpf.Instruction) (err error) {
	closed := l.raw.Control(func(fd uintptr) { err = ether.AttachFilter(int(fd), append(ownFrames(), filter...)) })
	return errors.Join(closed, err)
}

// hearFamilyOf has the Link receive what a client of an address's family needs, until the next call.
func (l *Link) hearFamilyOf(addr netip.Addr) error {
	if addr.Is6() {
		return l.hear(clientFrames6())
	}
	return l.hear(clientFrames())
}

// occupy binds a socket, which nobody reads, to the client port of an address of the interface. A
// server answers a renewing client by unicast. Without a socket on that port, the kernel would tell the
// server that the port is unreachable: it does not count packet sockets. If the address can't be bound,
// because the interface doesn't have it or somebody else has the port, the kernel won't do that anyway.
func (l *Link) occupy(own netip.Addr) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("opening socket for the client port: %w", err)
	}
	// If the interface is in a VRF, only a socket that is bound to it finds the address.
	err = unix.BindToDevice(fd, l.name)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrInet4{Port: dhcpv4.ClientPort, Addr: own.As4()})
	}
	if err != nil {
		_ = unix.Close(fd)
		if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EADDRINUSE) {
			return nil
		}
		return fmt.Errorf("binding %s port %d: %w", own, dhcpv4.ClientPort, err)
	}
	l.clientPort = fd
	return nil
}

// Close closes the link. The kernel takes 4 to 20 ms for that, so it is best
// done when nobody waits for the lease any more.
func (l *Link) Close() error {
	if l.clientPort >= 0 {
		_ = unix.Close(l.clientPort)
	}
	return l.socket.Close()
}

// send sends one Ethernet frame.
func (l *Link) send(frame []byte) error {
	_, err := l.socket.Write(frame)
	return err
}

// receive returns the next frame that passes the filter. The frame is valid until the next call.
func (l *Link) receive(ctx context.Context) ([]byte, error) {
	if err := l.socket.SetReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	woken := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(woken)
		_ = l.socket.SetReadDeadline(time.Unix(1, 0)) // fails only if the link is closed, and then the read fails too
	})
	defer func() {
		if !stop() {
			<-woken // otherwise it could end the next call
		}
	}()
	for {
		n, err := l.socket.Read(l.buf)
		switch {
		case err == nil:
			return l.buf[:n], nil
		case ctx.Err() != nil:
			if !l.waited {
				l.waited, l.received = true, l.frames()
			}
			return nil, ctx.Err()
		case errors.Is(err, unix.ENETDOWN):
			// The kernel reports this once when the interface goes down. The interface may come up again.
		default:
			return nil, err
		}
	}
}

// awaitCarrier waits until the interface is up and has carrier, so that the first
// frame is not lost. A packet socket gets no event for that, so awaitCarrier polls.
func (l *Link) awaitCarrier(ctx context.Context) error {
	const wanted = unix.IFF_UP | unix.IFF_RUNNING // up and operational (RFC 2863)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		flags, err := l.flags()
		if err != nil {
			return fmt.Errorf("checking for carrier: %w", err)
		}
		if flags&wanted == wanted {
			return l.forgetDown()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			if flags&unix.IFF_UP == 0 {
				return fmt.Errorf("interface is down: %w", ctx.Err())
			}
			return fmt.Errorf("no carrier: %w", ctx.Err())
		}
	}
}

// forgetDown clears the socket's error that the interface was down. Otherwise
// the kernel would return it instead of sending the next frame. Any other error
// there means that a frame was lost, and that frame is sent again.
func (l *Link) forgetDown() (err error) {
	closed := l.raw.Control(func(fd uintptr) {
		_, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
	})
	if err := errors.Join(closed, err); err != nil {
		return fmt.Errorf("clearing the error of the packet socket: %w", err)
	}
	return nil
}

// HardwareAddr returns the Ethernet address that the interface had when the Link was opened.
func (l *Link) HardwareAddr() net.HardwareAddr { return bytes.Clone(l.hw) }

// SetUp sets the interface up, if it is down.
func (l *Link) SetUp() error {
	flags, err := l.flags()
	if err == nil && flags&unix.IFF_UP == 0 {
		_, err = l.ioctlFlags(unix.SIOCSIFFLAGS, flags|unix.IFF_UP)
	}
	if err != nil {
		return fmt.Errorf("setting up interface %s: %w", l.name, err)
	}
	return nil
}

// flags returns the interface's flags. It does not use rtnetlink, because the
// kernel would then wait for whoever changes interfaces somewhere on the machine.
func (l *Link) flags() (uint16, error) { return l.ioctlFlags(unix.SIOCGIFFLAGS, 0) }

// ioctlFlags gets or sets the interface's flags: see netdevice(7).
func (l *Link) ioctlFlags(request uint, flags uint16) (uint16, error) {
	ifreq, err := unix.NewIfreq(l.name)
	if err != nil {
		return 0, err
	}
	ifreq.SetUint16(flags)
	closed := l.raw.Control(func(fd uintptr) {
		err = unix.IoctlIfreq(int(fd), request, ifreq)
	})
	return ifreq.Uint16(), errors.Join(closed, err)
}

// receivedInVain returns how many frames of any kind the interface has received
// since the first wait for an answer timed out; 0 if the interface is gone.
func (l *Link) receivedInVain() uint64 {
	if !l.waited {
		return 0
	}
	return max(l.frames(), l.received) - l.received
}

// frames returns how many frames the interface has ever received; 0 if the interface is gone.
func (l *Link) frames() (n uint64) {
	_ = l.raw.Control(func(fd uintptr) {
		space, err := unix.IoctlRetInt(int(fd), unix.SIOCGSKNS)
		if err != nil {
			return
		}
		defer unix.Close(space)
		rtnl, err := netlink.NewHandleAt(netns.NsHandle(space), unix.NETLINK_ROUTE)
		if err != nil {
			return
		}
		defer rtnl.Close()
		device, err := rtnl.LinkByName(l.name)
		if err == nil && device.Attrs().Statistics != nil {
			n = device.Attrs().Statistics.RxPackets
		}
	})
	return n
}

// ownFrames is the part of the filter that drops what is not addressed to this interface: outgoing
// frames, which a socket for all protocols also receives, and frames of a VLAN on top of the
// interface, whose tag the kernel has already removed from the data. VLAN 0 is a priority, not a VLAN.
//
// The tag's value counts only if the frame has a tag. When Open vSwitch or a VLAN device takes
// the tag off, Linux 5.10 only marks it as absent, and leaves the value.
func ownFrames() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 3},
		bpf.LoadExtension{Num: bpf.ExtVLANTag},
		bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: 0x0fff, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
}

// clientFrames is the part of the filter that passes what a DHCP client needs: unfragmented UDP datagrams
// to its port, and ARP replies. Without it, each broadcast on the network would wake each open link.
func clientFrames() []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: 12, Size: 2}, // EtherType
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.TypeIPv4, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.TypeARP, SkipTrue: 9},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 2}, // ARP operation
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: ether.ARPOpReply, SkipTrue: 8, SkipFalse: 7},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 9, Size: 1}, // IPv4 protocol
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: ether.ProtocolUDP, SkipTrue: 5},
		bpf.LoadAbsolute{Off: ether.HeaderLen + 6, Size: 2}, // more fragments, fragment offset
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: 0x3fff, SkipTrue: 3},
		bpf.LoadMemShift{Off: ether.HeaderLen},              // X = length of the IPv4 header
		bpf.LoadIndirect{Off: ether.HeaderLen + 2, Size: 2}, // UDP destination port
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: dhcpv4.ClientPort, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.RetConstant{Val: 0xffff},
	}
}

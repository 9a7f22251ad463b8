// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Conn sends and receives Ethernet frames. It is a Link, a wrapper around one, or a scripted peer in tests.
type Conn interface {
	Send(frame []byte) error
	// Receive blocks until a frame arrives or ctx ends.
	Receive(ctx context.Context) ([]byte, error)
	// SelectFamily makes Receive return the frames of an address's IP family.
	SelectFamily(addr netip.Addr) error
}

// ErrNoAnswer reports that no answer came in time, or after the allowed number of tries.
var ErrNoAnswer = errors.New("no answer")

// Await receives frames until accept returns true. It returns ErrNoAnswer if that does not happen within wait.
func Await(ctx context.Context, c Conn, wait time.Duration, accept func(frame []byte) bool) error {
	waiting, cancel := context.WithTimeoutCause(ctx, wait, ErrNoAnswer)
	defer cancel()
	for {
		frame, err := c.Receive(waiting)
		switch {
		case err != nil && waiting.Err() != nil:
			return context.Cause(waiting)
		case err != nil:
			return fmt.Errorf("receive frame: %w", err)
		case accept(frame):
			return nil
		}
	}
}

// IsLinkGone reports whether a frame could not be sent because the interface is gone or the Conn is closed.
func IsLinkGone(err error) bool { return errors.Is(err, unix.ENXIO) || errors.Is(err, os.ErrClosed) }

// Link is a packet socket on an Ethernet interface, which may be in another network namespace. The namespace
// exists at least until the Link is closed. A Link serves one exchange at a time.
type Link struct {
	name  string
	hw    net.HardwareAddr
	index int
	// inode identifies the namespace in which the Link was opened. It is empty for the caller's own namespace.
	inode NetnsInode
	// socket is bound to the interface. It keeps the namespace in which it was opened, so no goroutine or thread
	// has to stay there.
	socket Socket
	device Device
	buf    []byte
	// ipv6 is true while the socket has the filter for IPv6 instead of the one for IPv4.
	ipv6 bool
	// clientPort is the UDP socket that is bound to the DHCP client port, or -1.
	clientPort int
	// timedOut is set when a Receive first times out. rxAtTimeout is the interface's count of received frames then.
	timedOut    bool
	rxAtTimeout uint64
	// prepare is nil, or the function of BeforeSend.
	prepare func(frame []byte) ([]byte, error)
}

// NodeMark is the packet mark of the frames that a Link sends in another network namespace. It lets the rules in a pod tell the node's
// frames from the pod's own. Only a process with CAP_NET_RAW or CAP_NET_ADMIN can set a mark, and a veth pair clears it.
const NodeMark = 0x44

// Options are the optional settings of Open.
type Options struct {
	// Inode is the expected identity of the network namespace. If the path leads to another namespace, Open fails
	// with ErrNetnsReplaced. The empty Inode accepts any namespace.
	Inode NetnsInode
	// IPv6 selects the filter for IPv6 instead of the one for IPv4: see Link.SelectFamily.
	IPv6 bool
	// LeasedAddr is an IPv4 address whose DHCP client port stays bound while the Link is open, if this process may
	// bind it. A server sends its reply to a renewal by unicast. The kernel doesn't count packet sockets as listeners, so
	// without a bound UDP socket it answers with ICMP "port unreachable".
	LeasedAddr netip.Addr
	// Mark is the packet mark (SO_MARK) of the frames that the Link sends. 0 stands for NodeMark in another network namespace, and
	// for none in the current one.
	Mark int
	// Filter replaces the filter of the IP family, for a caller that never calls SelectFamily.
	Filter []bpf.Instruction
}

// Open opens the interface ifname in the network namespace at netnsPath, or in the current one if netnsPath is
// empty. It changes nothing on the interface, which need not be up yet.
func Open(netnsPath, ifname string, opts Options) (*Link, error) {
	l := newLink(ifname, opts)
	open := func() error { return l.openSockets(opts) }
	var err error
	if netnsPath == "" {
		err = open()
	} else {
		opts.Mark = cmp.Or(opts.Mark, NodeMark)
		l.inode, err = InNetns(netnsPath, opts.Inode, open)
	}
	if err != nil {
		return nil, fmt.Errorf("open link %s in netns %q: %w", ifname, netnsPath, err)
	}
	return l, nil
}

// OpenOn returns a Link on a socket and a device that are not the kernel's. Of the options, only IPv6 and Filter apply.
func OpenOn(socket Socket, device Device, ifname string, hw net.HardwareAddr, opts Options) (*Link, error) {
	if err := socket.SetFilter(opts.wholeFilter()); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	l := newLink(ifname, opts)
	l.socket = socket
	l.device = device
	l.hw = hw
	return l, nil
}

func newLink(ifname string, opts Options) *Link {
	return &Link{name: ifname, buf: make([]byte, 2048), ipv6: opts.IPv6, clientPort: -1}
}

// wholeFilter returns the filter with which a Link begins.
func (o Options) wholeFilter() []bpf.Instruction {
	if o.Filter != nil {
		return append(incomingFilter(), o.Filter...)
	}
	return socketFilter(o.IPv6)
}

// openSockets opens the Link's sockets in the calling thread's network namespace.
func (l *Link) openSockets(opts Options) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // protocol 0 receives nothing until it is bound
	if err != nil {
		return fmt.Errorf("open packet socket: %w", err)
	}
	socket, err := newKernelSocket(fd, l.name)
	if err != nil {
		return err
	}
	l.socket = socket
	l.device = kernelDevice{name: l.name, raw: socket.raw}
	err = l.bind(fd, opts.wholeFilter())
	if err == nil && opts.Mark != 0 {
		err = setMark(fd, opts.Mark)
	}
	if err == nil && opts.LeasedAddr.IsValid() {
		err = l.bindClientPort(opts.LeasedAddr)
	}
	if err != nil {
		return errors.Join(err, l.Close())
	}
	return nil
}

// setMark sets the mark of a socket's frames. Before Linux 5.17 that needs CAP_NET_ADMIN. A process without it can't have written
// rules that ask for a mark, so it does without.
func setMark(fd, mark int) error {
	err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, mark)
	if errors.Is(err, unix.EPERM) {
		return nil
	}
	return os.NewSyscallError("set SO_MARK", err)
}

// bind binds a new packet socket to the interface.
func (l *Link) bind(fd int, filter []bpf.Instruction) error {
	if err := ether.BindPacketSocket(fd, l.name, filter); err != nil {
		return err
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		return fmt.Errorf("get address of packet socket: %w", err)
	}
	addr, ok := bound.(*unix.SockaddrLinklayer)
	if !ok || addr.Hatype != unix.ARPHRD_ETHER || addr.Halen != 6 {
		return errors.New("not an Ethernet interface")
	}
	l.hw = bytes.Clone(addr.Addr[:6])
	l.index = addr.Ifindex
	return nil
}

// bindClientPort binds a UDP socket, which is never read, for Options.LeasedAddr. It is no error if the interface
// doesn't have the address or another process has the port, because the kernel then sends no ICMP error anyway. Nor is it
// one if the port is reserved for CAP_NET_BIND_SERVICE, as it is by default: the ICMP error is only untidy, and servers ignore it.
func (l *Link) bindClientPort(leased netip.Addr) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open socket for the client port: %w", err)
	}
	// If the interface is in a VRF, only a socket that is bound to the interface finds the address.
	err = unix.BindToDevice(fd, l.name)
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrInet4{Port: dhcpClientPort, Addr: leased.As4()})
	}
	if err != nil {
		_ = unix.Close(fd)
		if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EADDRINUSE) || errors.Is(err, unix.EACCES) {
			return nil
		}
		return fmt.Errorf("bind %s port %d: %w", leased, dhcpClientPort, err)
	}
	l.clientPort = fd
	return nil
}

// SelectFamily makes the Link receive the frames that pass IPv6Filter if addr is an IPv6 address, and otherwise
// those that pass IPv4Filter. The choice lasts until the next call.
func (l *Link) SelectFamily(addr netip.Addr) error {
	if addr.Is6() == l.ipv6 {
		return nil
	}
	if err := l.socket.SetFilter(socketFilter(addr.Is6())); err != nil {
		return err
	}
	l.ipv6 = addr.Is6()
	return nil
}

// Name returns the name of the interface.
func (l *Link) Name() string { return l.name }

// HardwareAddr returns the MAC address that the interface had when the Link was opened.
func (l *Link) HardwareAddr() net.HardwareAddr { return bytes.Clone(l.hw) }

// NetnsInode identifies the Link's network namespace. It is empty if the Link was opened without a path.
func (l *Link) NetnsInode() NetnsInode { return l.inode }

// AwaitCarrier waits until the interface is up and has carrier, so that the first frame is not lost.
func (l *Link) AwaitCarrier(ctx context.Context) error { return l.device.AwaitCarrier(ctx) }

// SetUp sets the interface up, if it is down.
func (l *Link) SetUp() error { return l.device.SetUp() }

// ID returns the InterfaceID of the Link's interface.
func (l *Link) ID() (string, error) { return l.device.ID() }

// ReceivedSinceTimeout returns how many frames of any kind the interface has received since a Receive first timed
// out. It returns 0 if the interface is gone.
func (l *Link) ReceivedSinceTimeout() uint64 {
	if !l.timedOut {
		return 0
	}
	return max(l.device.ReceivedFrames(), l.rxAtTimeout) - l.rxAtTimeout
}

// Close closes the Link. The kernel takes 4 to 20 ms for that, so callers in a hurry do it in the background.
func (l *Link) Close() error {
	if l.clientPort >= 0 {
		_ = unix.Close(l.clientPort)
	}
	return l.socket.Close()
}

// Send sends one Ethernet frame.
func (l *Link) Send(frame []byte) (err error) {
	if l.prepare != nil {
		frame, err = l.prepare(frame)
		if err != nil {
			return err
		}
	}
	_, err = l.socket.Write(frame)
	return err
}

// BeforeSend sets a function that can change each frame before it is sent, or withhold it by returning an error.
func (l *Link) BeforeSend(prepare func(frame []byte) ([]byte, error)) { l.prepare = prepare }

// Receive returns the next frame that passes the filter. The frame is valid until the next call.
func (l *Link) Receive(ctx context.Context) ([]byte, error) {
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
			<-woken // otherwise the deadline could be set during the next call, and end it
		}
	}()
	for {
		n, err := l.socket.Read(l.buf)
		switch {
		case err == nil:
			return l.buf[:n], nil
		case ctx.Err() != nil:
			if !l.timedOut {
				l.timedOut, l.rxAtTimeout = true, l.device.ReceivedFrames()
			}
			return nil, ctx.Err()
		case errors.Is(err, unix.ENETDOWN):
			// The kernel reports this once when the interface goes down. The interface may come up again.
		default:
			return nil, err
		}
	}
}

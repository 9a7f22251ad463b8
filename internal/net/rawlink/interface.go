// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package rawlink

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Device is what a Link needs of its interface apart from frames. The methods of kernelDevice have the details.
type Device interface {
	AwaitCarrier(context.Context) error
	SetUp() error
	ID() (string, error)
	ReceivedFrames() uint64
	NotifyEgress(ctx context.Context, filter []bpf.Instruction, left func()) error
}

// kernelDevice is an interface of Linux. raw is a socket in its network namespace.
type kernelDevice struct {
	name string
	raw  syscall.RawConn
}

// AwaitCarrier waits until the interface is up and has carrier, so that the first
// frame is not lost. A packet socket gets no event for that, so AwaitCarrier polls.
func (d kernelDevice) AwaitCarrier(ctx context.Context) error {
	const wanted = unix.IFF_UP | unix.IFF_RUNNING // up and operational (RFC 2863)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		flags, err := d.flags()
		if err != nil {
			return fmt.Errorf("check for carrier: %w", err)
		}
		if flags&wanted == wanted {
			return d.clearSocketError()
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

// clearSocketError discards the ENETDOWN that is pending on the socket if the interface was down. Otherwise the
// kernel would return it instead of sending the next frame. Any other pending error means that a frame was lost,
// which a retransmission repairs.
func (d kernelDevice) clearSocketError() (err error) {
	closed := d.raw.Control(func(fd uintptr) {
		_, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
	})
	if err := errors.Join(closed, err); err != nil {
		return fmt.Errorf("clear the error of the packet socket: %w", err)
	}
	return nil
}

// SetUp sets the interface up, if it is down.
func (d kernelDevice) SetUp() error {
	flags, err := d.flags()
	if err == nil && flags&unix.IFF_UP == 0 {
		_, err = d.ioctlFlags(unix.SIOCSIFFLAGS, flags|unix.IFF_UP)
	}
	if err != nil {
		return fmt.Errorf("set interface %s up: %w", d.name, err)
	}
	return nil
}

// flags returns the interface's flags. It does not use rtnetlink, because that would wait for the kernel's lock
// whenever any process on the node changes an interface.
func (d kernelDevice) flags() (uint16, error) { return d.ioctlFlags(unix.SIOCGIFFLAGS, 0) }

// ioctlFlags gets or sets the interface's flags: see netdevice(7).
func (d kernelDevice) ioctlFlags(request uint, flags uint16) (uint16, error) {
	ifreq, err := unix.NewIfreq(d.name)
	if err != nil {
		return 0, err
	}
	ifreq.SetUint16(flags)
	closed := d.raw.Control(func(fd uintptr) {
		err = unix.IoctlIfreq(int(fd), request, ifreq)
	})
	return ifreq.Uint16(), errors.Join(closed, err)
}

// ReceivedFrames returns the interface's counter of received frames, or 0 if the interface is gone.
func (d kernelDevice) ReceivedFrames() (n uint64) {
	_ = d.raw.Control(func(fd uintptr) {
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
		device, err := rtnl.LinkByName(d.name)
		if err == nil && device.Attrs().Statistics != nil {
			n = device.Attrs().Statistics.RxPackets
		}
	})
	return n
}

// ID returns the InterfaceID of the interface.
func (d kernelDevice) ID() (id string, err error) {
	closed := d.raw.Control(func(fd uintptr) { id, err = InterfaceID(int(fd), d.name) })
	return id, errors.Join(closed, err)
}

// InterfaceID identifies an interface in a socket's network namespace until the node reboots, even if its MAC
// address changes. It combines the interface's index with the namespace's cookie, which unlike the inode is never
// reused. Before Linux 5.14 there is only the index.
func InterfaceID(socket int, ifname string) (string, error) {
	cookie, err := unix.GetsockoptUint64(socket, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE)
	if err != nil && !errors.Is(err, unix.ENOPROTOOPT) {
		return "", fmt.Errorf("get netns cookie: %w", err)
	}
	ifreq, err := unix.NewIfreq(ifname)
	if err == nil {
		err = unix.IoctlIfreq(socket, unix.SIOCGIFINDEX, ifreq)
	}
	if err != nil {
		return "", fmt.Errorf("get index of interface %s: %w", ifname, err)
	}
	return fmt.Sprintf("%d/%d", cookie, ifreq.Uint32()), nil
}

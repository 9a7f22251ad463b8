// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"
	"unsafe"

	"github.com/containernetworking/plugins/pkg/ns"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// PolicedPort is a node's switch port with DHCP snooping, dynamic ARP inspection and a rate limit.
// It forwards frames between the node's cable and a tap device on the physical network's bridge.
type PolicedPort struct {
	cable      *packet.Conn
	tap        *os.File
	forwarding sync.WaitGroup

	mu       sync.Mutex
	snooping snooping
}

// PolicePort replaces a node's port with one that shuts down when it receives limit ARP frames, or limit DHCP
// frames, within a second. Call it before the node has pods, and close the port before the lab stops.
func (l *Lab) PolicePort(ctx context.Context, node *Node, limit int) (*PolicedPort, error) {
	if l.Phys.VLAN != 0 {
		return nil, fmt.Errorf("VLAN %d: a policed port needs an untagged network", l.Phys.VLAN)
	}
	cable := node.Name + "-cable"
	for _, args := range [][]string{
		{"link", "set", node.Name, "down", "nomaster"},
		{"link", "set", node.Name, "name", cable, "arp", "off"},
		{"link", "set", cable, "up"},
	} {
		if err := run(l.InPhys(ctx, "ip", args...)); err != nil {
			return nil, err
		}
	}
	p := &PolicedPort{snooping: newSnooping(limit)}
	if err := ns.WithNetNSPath(l.PhysNetns(), func(ns.NetNS) error { return p.open(cable, node.Name) }); err != nil {
		return nil, fmt.Errorf("police the port of %s: %w", node.Name, err)
	}
	if err := run(l.InPhys(ctx, "ip", "link", "set", node.Name, "master", l.Phys.Bridge, "up")); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.forwarding.Go(p.forwardFromNode)
	p.forwarding.Go(p.forwardToNode)
	return p, nil
}

func (p *PolicedPort) open(cable, port string) error {
	device, err := net.InterfaceByName(cable)
	if err != nil {
		return err
	}
	p.cable, err = packet.Listen(device, packet.Raw, unix.ETH_P_ALL, nil)
	if err != nil {
		return err
	}
	tap := &netlink.Tuntap{
		LinkAttrs: netlink.LinkAttrs{Name: port},
		Mode:      netlink.TUNTAP_MODE_TAP, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true,
	}
	if err := netlink.LinkAdd(tap); err != nil {
		return errors.Join(err, p.cable.Close())
	}
	p.tap = tap.Fds[0]
	return nil
}

func (p *PolicedPort) forwardFromNode() {
	frame := make([]byte, 1<<16)
	for {
		n, _, err := p.cable.ReadFrom(frame)
		if err != nil {
			return
		}
		p.mu.Lock()
		pass := p.snooping.fromNode(p.arrival(), frame[:n])
		p.mu.Unlock()
		if pass {
			_, _ = p.tap.Write(frame[:n]) // a switch may lose frames
		}
	}
}

func (p *PolicedPort) forwardToNode() {
	frame := make([]byte, 1<<16)
	for {
		n, err := p.tap.Read(frame)
		if err != nil {
			return
		}
		p.mu.Lock()
		pass := p.snooping.toNode(frame[:n])
		p.mu.Unlock()
		if pass {
			_, _ = p.cable.WriteTo(frame[:n], &packet.Addr{HardwareAddr: frame[:6]})
		}
	}
}

// arrival returns when the kernel received the last frame. A busy machine reads frames in bunches.
func (p *PolicedPort) arrival() time.Time {
	stamp := unix.NsecToTimeval(time.Now().UnixNano()) // stays if the kernel has none
	if raw, err := p.cable.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, fd, unix.SIOCGSTAMP, uintptr(unsafe.Pointer(&stamp)))
		})
	}
	return time.Unix(stamp.Unix())
}

// Counters returns what the port has seen so far.
func (p *PolicedPort) Counters() PortCounters {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.snooping.PortCounters
}

// Close disconnects the node.
func (p *PolicedPort) Close() error {
	defer p.forwarding.Wait()
	return errors.Join(p.cable.Close(), p.tap.Close())
}

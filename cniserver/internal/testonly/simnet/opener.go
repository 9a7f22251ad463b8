// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"context"
	"fmt"
	"net"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const uplinkName = "eth0"

// Links returns the connections of the node's daemon. Every physical network leads to the one Segment.
func (n *Node) Links() links.Opener { return opener{n} }

// opener implements links.Opener and vswitch.NodeAccess.
type opener struct{ *Node }

func (o opener) port(ifname string) (*Port, error) {
	o.segment.mu.Lock()
	defer o.segment.mu.Unlock()
	if p := o.ports[ifname]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("interface %s: %w", ifname, unix.ENODEV)
}

func (o opener) openLink(on *netInterface, name string, mac net.HardwareAddr, opts rawlink.Options) (*rawlink.Link, error) {
	return rawlink.OpenOn(on.openSocket(true), device{own: on, uplink: o.uplink}, name, mac, opts)
}

func (o opener) ToGuest(ifname string, opts rawlink.Options) (links.Conn, error) {
	p, err := o.port(ifname)
	if err != nil {
		return nil, err
	}
	return o.openLink(p.nodeEnd, ifname, p.nodeEndMAC, opts)
}

func (o opener) AsWorkload(a state.Attachment, opts rawlink.Options) (*rawlink.Link, int, error) {
	p, err := o.port(a.HostIfName)
	if err != nil {
		return nil, 0, err
	}
	link, err := o.openLink(p.podEnd, a.IfName, a.HardwareAddr(), opts)
	return link, MTU, err
}

func (o opener) TapUplink(ifname string, filter []bpf.Instruction, withOutgoing bool) (rawlink.Socket, error) {
	s := o.uplinkNamed(ifname).openSocket(withOutgoing)
	return s, s.SetFilter(filter)
}

func (o opener) NewWatcher(cfg watcher.Config) *watcher.Watcher {
	cfg.OpenSocket = func(watched watcher.Port) (watcher.Socket, error) {
		p, err := o.port(watched.Interface)
		if err != nil {
			return nil, err
		}
		return p.nodeEnd.openSocket(true), nil
	}
	return watcher.New(cfg)
}

func (o opener) CheckGuestAttached(a state.Attachment) error {
	o.segment.mu.Lock()
	defer o.segment.mu.Unlock()
	switch p := o.ports[a.HostIfName]; {
	case p != nil && p.isUnplugged:
		return podif.ErrUnplugged
	case p == nil || len(p.podEnd.receivers) == 0:
		return podif.ErrNoGuest
	}
	return nil
}

func (o opener) WayOut(context.Context, state.Segment) (vswitch.Device, int, error) {
	o.segment.mu.Lock()
	defer o.segment.mu.Unlock()
	return vswitch.Device{Name: uplinkName, MTU: o.mtu, Down: o.isDown}, 0, nil
}

func (o opener) NodeAccessTo(state.Segment) vswitch.NodeAccess { return o }

func (opener) RaiseMTU(string, int) error { return nil }

func (opener) Check(context.Context) error { return nil }

func (o opener) WithLink(ctx context.Context, mac net.HardwareAddr, do func(*dhcp.Link) error) error {
	unlock, err := o.ownPorts.Lock(ctx, mac.String(), nil)
	if err != nil {
		return err
	}
	defer unlock()
	o.ownPortsAdded.Add(1)
	own, atBridge := o.segment.newCable()
	connect := func() { o.segment.locked(func() { o.bridge.add(atBridge) }) }
	if o.OwnPortDelay == 0 {
		connect()
	} else {
		defer time.AfterFunc(o.OwnPortDelay, connect).Stop()
	}
	defer o.segment.locked(func() { o.bridge.remove(atBridge) })
	link, err := o.openLink(own, "internal", mac, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	return do((*dhcp.Link)(link))
}

func (o opener) Release(ctx context.Context, mac net.HardwareAddr, lease dhcp.Lease, successors func() (dhcp.Successors, error)) error {
	return o.WithLink(ctx, mac, func(link *dhcp.Link) error { return dhcp.ReleaseUnlessTaken(ctx, link, lease, successors) })
}

// device is a rawlink.Device that is always up.
type device struct{ own, uplink *netInterface }

func (device) AwaitCarrier(context.Context) error { return nil }
func (device) SetUp() error                       { return nil }
func (d device) ID() (string, error)              { return fmt.Sprintf("%p", d.own), nil }

func (d device) ReceivedFrames() uint64 {
	d.own.segment.mu.Lock()
	defer d.own.segment.mu.Unlock()
	return d.own.received
}

func (d device) NotifyEgress(ctx context.Context, filter []bpf.Instruction, left func()) error {
	s := d.uplink.openSocket(true)
	context.AfterFunc(ctx, func() { _ = s.Close() })
	go func() {
		if _, err := s.Read(nil); err == nil {
			left()
		}
	}()
	return s.SetFilter(filter)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package simnet

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
)

// Frame is a frame on a node's uplink.
type Frame struct {
	Bytes []byte
	At    time.Time
	// IsOutgoing says that the frame goes from the node to the switch.
	IsOutgoing bool
}

// Node is a bridge with one uplink to the switch.
type Node struct {
	segment   *Segment
	name      string
	uplink    *netInterface
	uplinkMAC net.HardwareAddr
	// standby is the second member of a bond, or nil.
	standby *netInterface
	// ownPorts makes the users of one MAC address of the node wait for each other.
	ownPorts      keylock.Locks
	ownPortsAdded atomic.Int64
	// OwnPortDelay is how long each new port of the daemon loses all frames, as it can on a busy Open vSwitch.
	OwnPortDelay time.Duration

	bridge bridge
	ports  map[string]*Port
	drops  func(Frame) bool
	frames []Frame
	// isDown and mtu describe the uplink.
	isDown bool
	mtu    int
}

// AddNode connects a node to the switch.
func (s *Segment) AddNode(name string) *Node {
	own, atSwitch := s.newCable()
	n := &Node{segment: s, name: name, uplink: own, uplinkMAC: s.NewMAC(), ports: map[string]*Port{}, mtu: MTU}
	own.fate = func(frame []byte) (time.Duration, bool) { return n.carry(frame, true) }
	atSwitch.fate = func(frame []byte) (time.Duration, bool) { return n.carry(frame, false) }
	n.bridge.add(own)
	s.locked(func() { s.site.add(atSwitch) })
	return n
}

// carry records a frame on the uplink, and decides its fate.
func (n *Node) carry(frame []byte, isOutgoing bool) (delay time.Duration, isLost bool) {
	f := Frame{Bytes: frame, At: time.Now(), IsOutgoing: isOutgoing}
	n.frames = append(n.frames, f)
	if n.isDown || len(frame) > ether.HeaderLen+n.mtu || n.drops != nil && n.drops(f) {
		return 0, true
	}
	return n.segment.noise.fateOfFrame(n.segment.seed, n.name, time.Since(n.segment.began))
}

// Drop makes the node's switch port drop the frames that match, until the next call. nil repairs the port. matches runs with the
// Segment's lock.
func (n *Node) Drop(matches func(Frame) bool) { n.segment.locked(func() { n.drops = matches }) }

// Reject makes the node's bridge ignore the frames of its workloads that match, as port security does, until the next call.
func (n *Node) Reject(matches func(frame []byte) bool) {
	n.segment.locked(func() {
		n.bridge.intercept = func(from *netInterface, frame []byte) bool { return from != n.uplink && matches(frame) }
	})
}

// TakeFrames returns the frames on the uplink since the last call, including the lost ones.
func (n *Node) TakeFrames() []Frame {
	n.segment.mu.Lock()
	defer n.segment.mu.Unlock()
	frames := n.frames
	n.frames = nil
	return frames
}

// Port is a veth pair between a node's bridge and a workload.
type Port struct {
	nodeEnd, podEnd *netInterface
	nodeEndMAC      net.HardwareAddr
	isUnplugged     bool
}

// AddPort adds a port. ifname is the name of the node's end.
func (n *Node) AddPort(ifname string) *Port {
	p := &Port{nodeEndMAC: n.segment.NewMAC()}
	p.nodeEnd, p.podEnd = n.segment.newCable()
	n.segment.mu.Lock()
	defer n.segment.mu.Unlock()
	n.bridge.add(p.nodeEnd)
	n.ports[ifname] = p
	return p
}

// Guard takes the place of OVN at a Port. Its methods run with the Segment's lock.
type Guard interface {
	// Admit reports whether the bridge forwards a workload's frame. It may answer the frame.
	Admit(frame []byte, answer func([]byte)) bool
	// Deliver reports whether a frame reaches the workload.
	Deliver(frame []byte) bool
}

// SetGuard sets the port's Guard.
func (p *Port) SetGuard(g Guard) { p.nodeEnd.segment.locked(func() { p.nodeEnd.guard = g }) }

// RemovePort removes a port, as a DEL does.
func (n *Node) RemovePort(ifname string) {
	n.segment.mu.Lock()
	defer n.segment.mu.Unlock()
	n.bridge.remove(n.ports[ifname].nodeEnd)
	delete(n.ports, ifname)
}

// StopGuest leaves the port without any host, as the end of QEMU does.
func (p *Port) StopGuest() { p.podEnd.segment.locked(func() { p.podEnd.receivers = nil }) }

// Unplug removes the guest's NIC and the pod's bridge. The hosts behind the port must not send any more.
func (p *Port) Unplug() {
	p.podEnd.segment.mu.Lock()
	defer p.podEnd.segment.mu.Unlock()
	p.podEnd.receivers = nil
	p.isUnplugged = true
}

// AddHost starts a pod, a guest or a station behind the port. The hosts of one port don't hear each other.
func (p *Port) AddHost(mac net.HardwareAddr, addrs ...netip.Addr) *Host {
	p.podEnd.segment.mu.Lock()
	defer p.podEnd.segment.mu.Unlock()
	return newHost(p.podEnd, mac, addrs)
}

// TakeOver moves a guest and its stations here, and leaves their previous port without any host.
func (p *Port) TakeOver(hosts ...*Host) {
	p.podEnd.segment.mu.Lock()
	defer p.podEnd.segment.mu.Unlock()
	for _, h := range hosts {
		h.nic.receivers = nil
		h.nic = p.podEnd
		h.nic.receivers = append(h.nic.receivers, h.receive)
	}
}

// CountOwnPorts returns how many ports the daemon has added to the bridge. On a real node, each costs two OVSDB transactions.
func (n *Node) CountOwnPorts() int { return int(n.ownPortsAdded.Load()) }

const standbyName = "eth1"

// AddStandbyUplink makes the node's uplink the active member of an active-backup bond. The switch knows nothing of the bond, so
// it floods what one member sends to the other. The node's bridge ignores the standby. It must be called before the daemon starts.
func (n *Node) AddStandbyUplink() {
	own, atSwitch := n.segment.newCable()
	own.fate = n.uplink.fate
	n.standby = own
	n.segment.locked(func() { n.segment.site.add(atSwitch) })
}

func (o opener) UplinkInterfaces(context.Context, string) ([]vswitch.UplinkInterface, error) {
	uplinks := []vswitch.UplinkInterface{{Name: uplinkName, MAC: o.uplinkMAC, IsBonded: o.standby != nil}}
	if o.standby != nil {
		uplinks = append(uplinks, vswitch.UplinkInterface{Name: standbyName, IsBonded: true, IsInactive: true})
	}
	return uplinks, nil
}

func (n *Node) uplinkNamed(ifname string) *netInterface {
	if ifname == standbyName {
		return n.standby
	}
	return n.uplink
}

// Reflect makes the node's switch port send the node's broadcasts back to it, until repair is called.
func (n *Node) Reflect() (repair func()) {
	isOn := true
	port := n.uplink.peer
	n.segment.locked(func() {
		port.receivers = append(port.receivers, func(frame []byte) {
			if isOn && frame[0]&1 != 0 {
				port.send(frame, nil)
			}
		})
	})
	return func() { n.segment.locked(func() { isOn = false }) }
}

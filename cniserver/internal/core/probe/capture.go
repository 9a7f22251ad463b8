// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxCaptured limits the packets that a capture keeps.
const maxCaptured = 4096

var errNoTap = errors.New("the bridge has no uplink that is up and that the kernel handles")

// Capture records the ARP on a segment's uplinks during a test, and sends ARP probes (RFC 5227) there. These change no host's
// ARP cache, and port security would drop them on a workload's port.
type Capture struct {
	on         state.Segment
	began      time.Time
	broadcasts *broadcastLog
	// taps are those to send on. They leave out the inactive members of a bond: the switch would flood a broadcast from one of
	// these to the active member, where Open vSwitch passes it to the node's own workloads (bond_check_admissibility).
	taps []*tap

	mu      sync.Mutex
	packets []ARP
	err     error
}

// WithCapture calls test while it records the packets from some addresses. After an error, a missing packet means nothing.
func (p *Prober) WithCapture(ctx context.Context, on state.Segment, about []netip.Addr, test func(*Capture)) error {
	uplinks, err := p.links.UplinkInterfaces(ctx, on.PhysicalNetwork)
	if err != nil || len(uplinks) == 0 {
		return cmp.Or(err, errNoTap)
	}
	var listeners panics.Group
	defer listeners.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c := &Capture{on: on, began: time.Now(), broadcasts: &p.broadcasts}
	for _, uplink := range uplinks {
		t, err := p.openTap(uplink, true)
		if err != nil {
			return err
		}
		if !uplink.IsInactive {
			c.taps = append(c.taps, t)
		}
		listeners.Go(func() { t.listen(ctx, func(packet ARP) { c.record(packet, about) }) })
	}
	test(c)
	return cmp.Or(c.err, ctx.Err())
}

func (c *Capture) record(packet ARP, about []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(about, packet.Sender) && len(c.packets) < maxCaptured {
		c.packets = append(c.packets, packet)
	}
}

// Recorded returns the packets so far.
func (c *Capture) Recorded() []ARP {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clip(c.packets)
}

// An Identity returns the source of the probes on a tap, and the MAC address to which they ask the host to reply.
type Identity func(*tap) (source, replyTo net.HardwareAddr)

// AsStranger uses a MAC address that is like a new workload's.
func (c *Capture) AsStranger(t *tap) (source, replyTo net.HardwareAddr) {
	mac := strangerOn(t.UplinkInterface, c.on.PhysicalNetwork)
	return mac, mac
}

func strangerOn(uplink vswitch.UplinkInterface, physicalNetwork string) net.HardwareAddr {
	return podnet.DeriveMAC(uplink.MAC.String(), uplink.Name, physicalNetwork, "probes")
}

// SourceMACs returns the MAC addresses from which captures send.
func SourceMACs(uplinks []vswitch.UplinkInterface, physicalNetwork string) (macs []string) {
	for _, uplink := range uplinks {
		macs = append(macs, uplink.MAC.String(), strangerOn(uplink, physicalNetwork).String())
	}
	return macs
}

// AsUplink uses the uplink's own MAC address, which passes any filter and takes no room in the switch's table. A member of a bond may
// share its address with the node's bridge, whose traffic must not be drawn to a standby link.
func (c *Capture) AsUplink(t *tap) (source, replyTo net.HardwareAddr) {
	if t.IsBonded {
		return c.AsStranger(t)
	}
	return t.MAC, t.MAC
}

// ForMulticast asks for a reply that switches flood. A broadcast could be the reply to another node's probe.
func (c *Capture) ForMulticast(t *tap) (source, replyTo net.HardwareAddr) {
	source, _ = c.AsStranger(t)
	replyTo = slices.Clone(source)
	replyTo[0] |= 1
	return source, replyTo
}

// IsBonded reports whether AsUplink is the same as AsStranger.
func (c *Capture) IsBonded() bool {
	return slices.ContainsFunc(c.taps, func(t *tap) bool { return t.IsBonded })
}

// MayReturn reports whether a probe may come back through another uplink, and reach the node's workloads.
func (c *Capture) MayReturn() bool { return len(c.taps) > 1 }

// Send waits for its turn, and sends a probe on each uplink.
func (c *Capture) Send(ctx context.Context, as Identity, target Neighbor, size int) {
	if err := framebudget.WaitToProbe(ctx, len(c.taps)); err != nil {
		return // ctx has ended, which WithCapture reports.
	}
	c.write(as, netip.IPv4Unspecified(), target, size)
}

func (c *Capture) write(as Identity, sender netip.Addr, target Neighbor, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.taps {
		source, replyTo := as(t)
		frame := padded(ether.ARPRequest(replyTo, sender, target.Addr), target.MAC, size)
		copy(frame[len(source):], source)
		if target.MAC == nil && sender.IsUnspecified() {
			c.broadcasts.add(broadcast{at: time.Now(), on: c.on, addr: target.Addr, replyTo: replyTo.String()})
		}
		// A virtual link reports that its other end has dropped the frame, which is an ordinary loss.
		if _, err := t.socket.Write(ether.WithVLANTag(frame, c.on.VLAN)); err != nil && !errors.Is(err, syscall.ENOBUFS) {
			c.err = err
		}
	}
}

// repliers returns the MAC address of each reply for an address that counts, in the packets after the first skip.
func (c *Capture) repliers(as Identity, addr netip.Addr, skip int, counts func(ARP) bool) (macs []string) {
	for _, packet := range c.Recorded()[skip:] {
		if !packet.IsReply || packet.IsOutgoing || packet.VLAN != c.on.VLAN || packet.Sender != addr {
			continue
		}
		if c.receivesAt(as, packet.To) && counts(packet) {
			macs = append(macs, packet.SenderMAC)
		}
	}
	return macs
}

// receivesAt reports whether an identity asks for replies to a MAC address.
func (c *Capture) receivesAt(as Identity, mac string) bool {
	return slices.ContainsFunc(c.taps, func(t *tap) bool {
		_, replyTo := as(t)
		return mac == replyTo.String()
	})
}

// Probe returns the MAC address of a host if it replies, or else nil. If the target has no MAC address, a switch may reply for it.
func (c *Capture) Probe(ctx context.Context, p Patience, as Identity, target Neighbor, size int) net.HardwareAddr {
	send := func() { c.Send(ctx, as, target, size) }
	if target.MAC == nil {
		return c.ask(ctx, p, as, target.Addr, anyReply, send)
	}
	return c.poll(ctx, p, as, target.Addr, send)
}

// ask calls send until there is a reply for an address, and returns its MAC address, or else nil.
func (c *Capture) ask(ctx context.Context, p Patience, as Identity, addr netip.Addr, counts func(ARP) bool, send func()) net.HardwareAddr {
	const pollInterval = 10 * time.Millisecond
	earlier := len(c.Recorded())
	for try := 0; try < p.Tries && ctx.Err() == nil; try++ {
		send()
		for sent := time.Now(); time.Since(sent) < p.Wait && backoff.Sleep(ctx, pollInterval) == nil; {
			if macs := c.repliers(as, addr, earlier, counts); len(macs) > 0 {
				mac, _ := net.ParseMAC(macs[0]) // parseARP has formatted it
				return mac
			}
		}
	}
	return nil
}

// An ARP reply doesn't say which request it answers. While a capture asks a host by unicast, a switch may answer an earlier broadcast
// in that host's name, or the broadcast of another capture. So a host has answered by itself only if it has more replies than there
// were broadcasts.

const (
	// lateReplyTime is how long before a capture a broadcast still counts.
	lateReplyTime = 2 * time.Second
	// broadcastMemory is longer than a search for a host.
	broadcastMemory = time.Minute
)

// broadcast is a probe for an address that has been sent on an uplink.
type broadcast struct {
	at      time.Time
	on      state.Segment
	addr    netip.Addr
	replyTo string
}

// broadcastLog has the recent broadcasts of all captures.
type broadcastLog struct {
	mu   sync.Mutex
	sent []broadcast
}

func (l *broadcastLog) add(b broadcast) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = slices.DeleteFunc(l.sent, func(old broadcast) bool { return b.at.Sub(old.at) > broadcastMemory })
	l.sent = append(l.sent, b)
}

// countBroadcasts returns to how many broadcast probes for an address the capture may get a reply.
func (c *Capture) countBroadcasts(as Identity, addr netip.Addr) (count int) {
	c.broadcasts.mu.Lock()
	defer c.broadcasts.mu.Unlock()
	for _, b := range c.broadcasts.sent {
		if b.on == c.on && b.addr == addr && c.began.Sub(b.at) < lateReplyTime && c.receivesAt(as, b.replyTo) {
			count++
		}
	}
	return count
}

// poll is ask for a unicast probe. It asks again for as long as the replies may be those to broadcasts.
func (c *Capture) poll(ctx context.Context, p Patience, as Identity, addr netip.Addr, send func()) net.HardwareAddr {
	for answers := 1; ; answers++ {
		mac := c.ask(ctx, p, as, addr, answersProbe, send)
		isFromHost := func(reply ARP) bool { return answersProbe(reply) && reply.SenderMAC == mac.String() }
		if mac == nil || max(answers, len(c.repliers(as, addr, 0, isFromHost))) > c.countBroadcasts(as, addr) {
			return mac
		}
	}
}

func answersProbe(reply ARP) bool { return reply.Target != lookupSender() }

func anyReply(ARP) bool { return true }

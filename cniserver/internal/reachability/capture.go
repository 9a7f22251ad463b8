// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/health"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/ether"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// maxCaptured limits the packets that a capture keeps.
const maxCaptured = 4096

var errNoTap = errors.New("the bridge has no uplink that is up and that the kernel handles")

// capture records the ARP on a segment's uplinks during a test, and sends ARP probes (RFC 5227) there. These change no host's
// ARP cache, and port security would drop them on a workload's port.
type capture struct {
	on   state.Segment
	taps []*tap
	// seed makes the MAC addresses of this node's probes differ from those of other nodes.
	seed string

	mu      sync.Mutex
	packets []arp
	err     error
}

// withCapture calls test while it records the packets from some addresses. After an error, a missing packet means nothing.
func (m *Monitor) withCapture(ctx context.Context, on state.Segment, about []netip.Addr, test func(*capture)) error {
	uplinks, err := m.cfg.Links.UplinkInterfaces(ctx, on.PhysicalNetwork)
	if err != nil || len(uplinks) == 0 {
		return cmp.Or(err, errNoTap)
	}
	var listeners panics.Group
	defer listeners.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c := &capture{on: on, seed: m.cfg.ClusterID + "/" + m.cfg.Node}
	for _, uplink := range uplinks {
		t, err := m.openTap(uplink, true)
		if err != nil {
			return err
		}
		c.taps = append(c.taps, t)
		listeners.Go(func() { t.listen(ctx, func(packet arp) { c.record(packet, about) }) })
	}
	test(c)
	return cmp.Or(c.err, ctx.Err())
}

func (c *capture) record(packet arp, about []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(about, packet.sender) && len(c.packets) < maxCaptured {
		c.packets = append(c.packets, packet)
	}
}

// recorded returns the packets so far.
func (c *capture) recorded() []arp {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clip(c.packets)
}

// An identity returns the source of the probes on a tap, and the MAC address to which they ask the host to reply.
type identity func(*tap) (source, replyTo net.HardwareAddr)

// asStranger uses a MAC address that is like a new workload's.
func (c *capture) asStranger(t *tap) (source, replyTo net.HardwareAddr) {
	mac := podnet.DeriveMAC(c.seed, t.Name, c.on.PhysicalNetwork, "probes")
	return mac, mac
}

// asUplink uses the uplink's own MAC address, which passes any filter and takes no room in the switch's table. A member of a bond may
// share its address with the node's bridge, whose traffic must not be drawn to a standby link.
func (c *capture) asUplink(t *tap) (source, replyTo net.HardwareAddr) {
	if t.IsBonded {
		return c.asStranger(t)
	}
	return t.MAC, t.MAC
}

// forMulticast asks for a reply that switches flood. A broadcast could be the reply to another node's probe.
func (c *capture) forMulticast(t *tap) (source, replyTo net.HardwareAddr) {
	source, _ = c.asStranger(t)
	replyTo = slices.Clone(source)
	replyTo[0] |= 1
	return source, replyTo
}

// send sends a probe on each uplink. The caller has charged it to the frame budget.
func (c *capture) send(as identity, target neighbor, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.taps {
		source, replyTo := as(t)
		frame := padded(ether.ARPRequest(replyTo, netip.IPv4Unspecified(), target.addr), target.mac, size)
		copy(frame[len(source):], source)
		// A virtual link reports that its other end has dropped the frame, which is an ordinary loss.
		if _, err := t.socket.Write(ether.WithVLANTag(frame, c.on.VLAN)); err != nil && !errors.Is(err, syscall.ENOBUFS) {
			c.err = err
		}
	}
}

// repliers returns the MAC addresses that have answered a probe for an address, in the packets after the first skip.
func (c *capture) repliers(as identity, addr netip.Addr, skip int) (macs []string) {
	for _, packet := range c.recorded()[skip:] {
		isForUs := slices.ContainsFunc(c.taps, func(t *tap) bool {
			_, replyTo := as(t)
			return packet.to == replyTo.String()
		})
		if isForUs && packet.isReply && !packet.isOutgoing && packet.vlan == c.on.VLAN && packet.sender == addr {
			macs = append(macs, packet.senderMAC)
		}
	}
	return macs
}

// probe returns the MAC address of a host if it replies, or else nil.
func (c *capture) probe(ctx context.Context, p patience, as identity, target neighbor, size int) net.HardwareAddr {
	const pollInterval = 10 * time.Millisecond
	earlier := len(c.recorded())
	for try := 0; try < p.tries && awaitTurn(ctx, try) == nil; try++ {
		c.send(as, target, size)
		for sent := time.Now(); time.Since(sent) < p.wait && backoff.Sleep(ctx, pollInterval) == nil; {
			if macs := c.repliers(as, target.addr, earlier); len(macs) > 0 {
				mac, _ := net.ParseMAC(macs[0]) // parseARP has formatted it
				return mac
			}
		}
	}
	return nil
}

// isAnswered reports whether a host replies to a short probe.
func (c *capture) isAnswered(ctx context.Context, as identity, addr netip.Addr) health.Result {
	return health.ResultOf(c.probe(ctx, comparing, as, neighbor{addr: addr}, 0) != nil)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package offering

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// A witness's peer may be the gateway of another rack, where the same VLAN has another subnet. A node that has no peer of its own
// can't tell that from a fault, so it listens for the ARP of any other host, its neighbor. A frame that arrives shows only one
// direction, so the neighbor has to answer too. That ends the withholding, but is no proof for other nodes.

// sharedSubnetMemory is how long a request for the witness's peer shows that this is also the gateway of the node's rack.
const sharedSubnetMemory = 30 * time.Minute

// needsNeighbor reports whether the node should look for one.
func (t *tester) needsNeighbor() bool {
	mayBeWithheld := t.current().Withheld == noderesource.CutOff || t.neighbor.Addr.IsValid()
	return mayBeWithheld && t.last == outcome.Failed && !t.peer.Addr.IsValid()
}

// findNeighbor listens until ctx ends.
func (t *tester) findNeighbor(ctx context.Context) {
	heard, isAskedFor := t.site.overhear(ctx, t.on, t.current().Missed.Addr)
	if isAskedFor {
		t.sharedSubnetSeen = time.Now()
	}
	switch {
	case time.Since(t.sharedSubnetSeen) < sharedSubnetMemory: // The whole rack may be cut off.
		t.neighbor = noderesource.Peer{}
	case heard.MAC != nil && !t.cfg.Workloads.IsOwnWorkload(t.on, heard):
		t.neighbor = peerOf(heard)
	}
}

// overhear returns the last host that has sent ARP when ctx ends, and whether any has asked for an address.
func (s *site) overhear(ctx context.Context, on state.Segment, addr netip.Addr) (last probe.Neighbor, isAskedFor bool) {
	if s.listeners.Acquire(ctx, 1) != nil {
		return last, false
	}
	defer s.listeners.Release(1)
	// Without an uplink to listen on, the node stays as it is.
	_ = s.cfg.Prober.Overhear(ctx, on, func(packet probe.ARP) {
		if !packet.Sender.IsGlobalUnicast() { // Other nodes' probes have no sender.
			return
		}
		isAskedFor = isAskedFor || packet.Target == addr
		if mac, err := net.ParseMAC(packet.SenderMAC); err == nil {
			last = probe.Neighbor{Addr: packet.Sender, MAC: mac}
		}
	})
	return last, isAskedFor
}

// askNeighbor asks on the uplink too, because through the bridge even the node's own address would answer.
func (s *site) askNeighbor(ctx context.Context, q *inquiry, sender *probe.NodeSender, neighbor noderesource.Peer) {
	hosts := hostsOf(neighbor)
	if s.poll(ctx, q.on, hosts) != outcome.Passed {
		return
	}
	var mac net.HardwareAddr
	mac, q.err = sender.Find(ctx, forTests, hosts[0])
	if mac != nil {
		q.best = answer{result: outcome.Passed, neighbor: neighbor}
	}
}

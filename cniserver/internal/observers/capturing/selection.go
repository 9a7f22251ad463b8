// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package capturing

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/capture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/eui64"
)

// lateFrames is how long a port's DHCP, ARP and neighbor discovery are still taken at the uplink after its removal. That shows an
// OFFER that comes too late, and a RELEASE from the node's own port.
const lateFrames = 10 * time.Second

// selection decides which frames concern a workload. It goes by the addresses that the node has recorded for it, so that a
// guest can't draw a neighbor's traffic into a capture by sending from the neighbor's address.
type selection struct {
	allFrames bool
	// ports has the oldest first.
	ports []*port
	// uplinks are by physical network.
	uplinks map[string]uplinks
}

// port is one attachment of the workload.
type port struct {
	key, nadKey string
	// device is the node's end of the veth pair, or the representor. index is 0 if it doesn't exist.
	device  string
	index   int
	segment state.Segment
	// wasLive says that the ADD has succeeded. Until then, the pod may have asked for another host's MAC address.
	wasLive bool
	removed time.Time

	mac                   capture.MAC
	stations, virtualMACs []capture.MAC
	addrs                 []netip.Addr
	// linkLocal and exchange are the latest that the port has sent with its own MAC addresses.
	linkLocal netip.Addr
	exchange  capture.Exchange
}

func (p *port) isPresent() bool { return p.removed.IsZero() }

func (p *port) existedAt(t time.Time) bool { return p.isPresent() || t.Before(p.removed) }

func (p *port) hasMAC(mac capture.MAC) bool { return mac == p.mac || slices.Contains(p.stations, mac) }

// remember takes from a frame that the port has sent what no record has.
func (p *port) remember(h capture.Headers) {
	if p.hasMAC(h.Exchange.Client) {
		p.exchange = h.Exchange
	}
	if p.hasMAC(h.Source) && h.From.Is6() && h.From.IsLinkLocalUnicast() {
		p.linkLocal = h.From
	}
}

// portAt returns the port at which a packet was seen, or nil. The kernel's filter passes none after a port's removal.
func (s *selection) portAt(received packet) *port {
	for _, p := range slices.Backward(s.ports) {
		if p.index == received.index {
			return p
		}
	}
	return nil
}

// placeOf reports whether a packet concerns the workload, and where it was seen.
func (s *selection) placeOf(received packet, h capture.Headers) (capture.Place, bool) {
	if h.Kind == capture.Other && !s.allFrames {
		return capture.Place{}, false
	}
	if p := s.portAt(received); p != nil {
		return capture.Place{Port: p.nadKey}, !received.isOutgoing || s.isForWorkload(p, h)
	}
	for _, p := range s.ports {
		name, isUplink := s.uplinks[p.segment.PhysicalNetwork].devices[received.index]
		if isUplink && p.isConcernedAtUplink(h, received.time) {
			return capture.Place{Uplink: name}, true
		}
	}
	return capture.Place{}, false
}

// isForWorkload judges a frame that the node delivers to a port, which also gets whatever is flooded. A guest with a bond
// uses the addresses of one port on another.
func (s *selection) isForWorkload(at *port, h capture.Headers) bool {
	return slices.Contains(at.virtualMACs, h.Destination) || slices.ContainsFunc(s.ports, func(p *port) bool {
		return p.segment == at.segment && p.isConcerned(h)
	})
}

func (p *port) isConcernedAtUplink(h capture.Headers, when time.Time) bool {
	switch {
	case !p.existedAt(when.Add(-lateFrames)):
		return false
	case h.VLAN != p.segment.VLAN:
		// On another VLAN, the addresses may be another workload's. But a switch with a wrong native VLAN answers there.
		return p.hasMAC(h.Exchange.Client) && h.Exchange == p.exchange
	case h.Kind == capture.Other:
		return p.wasLive && p.existedAt(when) && p.isConcerned(h)
	case !p.existedAt(when):
		return p.isNamedByMAC(h) // Another workload may have its IP address already.
	}
	return p.isConcerned(h)
}

// isConcerned reports whether a frame on the port's segment is from it, for it, or about one of its addresses.
func (p *port) isConcerned(h capture.Headers) bool {
	switch {
	case p.isNamedByMAC(h):
		return true
	case h.Kind == capture.ARP:
		return slices.Contains(p.addrs, h.From) || slices.Contains(p.addrs, h.To)
	case h.Kind != capture.NeighborDiscovery:
		return false
	case h.Operation == capture.RouterAdvertisement:
		return h.Destination.IsMulticast()
	case h.Operation == capture.NeighborSolicitation && h.Target.IsLinkLocalUnicast():
		return h.Destination.IsMulticast() && (h.Target == p.linkLocal || h.Target == eui64.LinkLocal(p.mac[:]))
	}
	return slices.Contains(p.addrs, h.Target)
}

// isNamedByMAC also finds replies by broadcast, and the DHCP messages that the node sends for a guest from its own port.
func (p *port) isNamedByMAC(h capture.Headers) bool {
	return slices.ContainsFunc([]capture.MAC{h.Source, h.Destination, h.Exchange.Client, h.SenderMAC, h.TargetMAC}, func(mac capture.MAC) bool {
		return mac != capture.MAC{} && p.hasMAC(mac)
	})
}

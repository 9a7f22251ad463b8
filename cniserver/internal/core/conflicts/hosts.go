// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// proxyMemory is how long a host counts as a proxy before it is asked again.
const proxyMemory = 10 * time.Minute

// Hosts remembers the hosts that have answered the probes for new leases. The zero value is ready for use.
type Hosts struct {
	mu    sync.Mutex
	known map[host]knownHost
}

type host struct {
	on  state.Segment
	mac string
}

type knownHost struct {
	until time.Time
	// declined is the address that the node has declined because of the host. It is the zero Addr for a proxy.
	declined netip.Addr
}

// AddProxy records that a host answers for every address.
func (h *Hosts) AddProxy(on state.Segment, mac net.HardwareAddr) {
	h.add(host{on, mac.String()}, knownHost{until: time.Now().Add(proxyMemory)})
}

// IsProxy reports whether AddProxy has lately been called for a host.
func (h *Hosts) IsProxy(on state.Segment, mac net.HardwareAddr) bool {
	known, ok := h.get(on, mac)
	return ok && !known.declined.IsValid()
}

// AddDecline records that the node has declined an address because a host has answered for it.
func (h *Hosts) AddDecline(on state.Segment, mac net.HardwareAddr, addr netip.Addr) {
	h.add(host{on, mac.String()}, knownHost{until: time.Now().Add(declineMemory), declined: addr})
}

// HasCausedDecline reports whether the node has declined another address than addr because of a host.
func (h *Hosts) HasCausedDecline(on state.Segment, mac net.HardwareAddr, addr netip.Addr) bool {
	known, ok := h.get(on, mac)
	return ok && known.declined.IsValid() && known.declined != addr
}

func (h *Hosts) add(who host, what knownHost) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.known == nil {
		h.known = map[host]knownHost{}
	}
	maps.DeleteFunc(h.known, func(_ host, old knownHost) bool { return time.Now().After(old.until) })
	h.known[who] = what
}

func (h *Hosts) get(on state.Segment, mac net.HardwareAddr) (knownHost, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.known[host{on, mac.String()}]
	return known, time.Now().Before(known.until)
}

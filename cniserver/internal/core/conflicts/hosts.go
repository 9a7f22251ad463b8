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

const (
	// proxyMemory is how long a host counts as a proxy before it is asked again.
	proxyMemory = 10 * time.Minute
	// replierMemory is longer than the ten seconds within which a second broadcast probe makes dhcpcd give its address up.
	replierMemory = 15 * time.Second
)

// Hosts remembers the hosts that have answered the probes for new leases. The zero value is ready for use.
type Hosts struct {
	proxies memory[host, struct{}]
	// declined has the last address that the node has declined because of a host.
	declined memory[host, netip.Addr]
	repliers memory[address, net.HardwareAddr]
}

type host struct {
	on  state.Segment
	mac string
}

type address struct {
	on   state.Segment
	addr netip.Addr
}

// AddProxy records that a host answers for every address.
func (h *Hosts) AddProxy(on state.Segment, mac net.HardwareAddr) {
	h.proxies.keep(host{on, mac.String()}, struct{}{}, proxyMemory)
}

// IsProxy reports whether AddProxy has lately been called for a host.
func (h *Hosts) IsProxy(on state.Segment, mac net.HardwareAddr) bool {
	_, ok := h.proxies.get(host{on, mac.String()})
	return ok
}

// AddDecline records that the node has declined an address because a host has answered for it.
func (h *Hosts) AddDecline(on state.Segment, mac net.HardwareAddr, addr netip.Addr) {
	h.declined.keep(host{on, mac.String()}, addr, declineMemory)
}

// HasCausedDecline reports whether the node has declined another address than addr because of a host.
func (h *Hosts) HasCausedDecline(on state.Segment, mac net.HardwareAddr, addr netip.Addr) bool {
	declined, ok := h.declined.get(host{on, mac.String()})
	return ok && declined != addr
}

// SetReplier records which host has just answered for an address. mac is nil if none has.
func (h *Hosts) SetReplier(on state.Segment, addr netip.Addr, mac net.HardwareAddr) {
	h.repliers.keep(address{on, addr}, mac, replierMemory)
}

// Replier returns the host that has lately answered for an address, or nil. The next probe has to be a unicast to that host.
func (h *Hosts) Replier(on state.Segment, addr netip.Addr) net.HardwareAddr {
	mac, _ := h.repliers.get(address{on, addr})
	return mac
}

// memory is a map whose values expire.
type memory[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]expiring[V]
}

type expiring[V any] struct {
	value V
	until time.Time
}

func (m *memory[K, V]) keep(key K, value V, lifetime time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.values == nil {
		m.values = map[K]expiring[V]{}
	}
	maps.DeleteFunc(m.values, func(_ K, old expiring[V]) bool { return time.Now().After(old.until) })
	m.values[key] = expiring[V]{value, time.Now().Add(lifetime)}
}

func (m *memory[K, V]) get(key K) (value V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if kept := m.values[key]; time.Now().Before(kept.until) {
		return kept.value, true
	}
	return value, false
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guests

import (
	"encoding/hex"
	"net/netip"

	"k8s.io/utils/lru"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpidentity"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A DHCP server may forget a client that has released its lease, and later give it another address.
// No node knows which address a pod had on another node. So the controller remembers it, and writes
// it into the pod's annotation before it creates the port. When the node daemon asks for a lease,
// it then knows which address to request.

// maxPreviousAddresses is how many addresses are remembered for each namespace. So a namespace that
// creates and deletes many pods doesn't push out the addresses of others.
const maxPreviousAddresses = 512

// PreviousAddresses remembers the last address of each DHCP client whose pod currently has none.
type PreviousAddresses struct {
	objects  *input.Objects
	rows     *nbrows.Existing
	networks *netdef.Networks
	ranges   *grants.Ranges
	arbiter  *arbiter.Arbiter
	leases   *StoredLeases

	enabled bool // the caller can write annotations

	byClient *derivation.Map[derived.DHCPClient, derived.PreviousAddress]
	// order maps a namespace to its clients, in the order in which they were remembered.
	order map[string]*lru.Cache
	// written marks the ports of VMs for which the write of the previous address has succeeded or been given up since
	// their pod last changed.
	written *derivation.Map[rowgroup.Key, bool]
}

// NewPreviousAddresses returns an empty PreviousAddresses. enabled means that the controller can write annotations.
func NewPreviousAddresses(
	in input.Facts,
	nets *netdef.Networks,
	ranges *grants.Ranges,
	arb *arbiter.Arbiter,
	leases *StoredLeases,
	enabled bool,
) *PreviousAddresses {
	return &PreviousAddresses{
		objects:  in.Objects,
		rows:     in.Rows,
		networks: nets,
		ranges:   ranges,
		arbiter:  arb,
		leases:   leases,
		enabled:  enabled,
		byClient: facts.NewMap[derived.DHCPClient, derived.PreviousAddress](in.Derivations, nil),
		written:  facts.NewMap[rowgroup.Key, bool](in.Derivations, nil),
		order:    map[string]*lru.Cache{},
	}
}

func (pa *PreviousAddresses) remember(c derived.DHCPClient, a netip.Addr, neverUsed bool) {
	if pa.order[c.Namespace] == nil {
		pa.order[c.Namespace] = lru.NewWithEvictionFunc(maxPreviousAddresses, func(old lru.Key, _ any) { pa.byClient.Set(old.(derived.DHCPClient), derived.PreviousAddress{}, false) })
	}
	pa.order[c.Namespace].Add(c, nil)
	pa.byClient.Set(c, derived.PreviousAddress{Client: c, Addr: a, NeverUsed: neverUsed}, true)
}

func (pa *PreviousAddresses) forget(c derived.DHCPClient) {
	order := pa.order[c.Namespace]
	if order == nil {
		return
	}
	order.Remove(c)
	if order.Len() == 0 {
		delete(pa.order, c.Namespace)
	}
}

// RememberRemovedAddresses remembers the addresses that have disappeared from a pod's annotation, for example after a
// failed ADD. now is the current pod of that name, or nil.
func (pa *PreviousAddresses) RememberRemovedAddresses(old, now *input.Pod) {
	if old == nil {
		return
	}
	for _, e := range old.Entries {
		pa.written.Set(e.Key, false, false)
		if now != nil {
			// A guest that has adopted an address has no use for the lease that its node has released.
			if e, ok := now.Entry(e.Key); ok && (e.LastLeasedAddr().IsValid() || e.HasAdoptedIPv4()) {
				continue
			}
		}
		c := derived.DHCPClient{Network: pa.networks.NetworkOfPort(e.Key), Namespace: e.Key.Namespace(), MAC: e.MAC}
		if c.Network == "" || !e.LastLeasedAddr().IsValid() {
			continue
		}
		rejected := pa.arbiter.IsListedByOtherNIC(c.MAC, c.Network, e.LastLeasedAddr()) && !pa.rows.Get(e.Key).HasAddr(e.LastLeasedAddr())
		if !rejected {
			pa.remember(c, e.LastLeasedAddr(), e.FormerUnused || e.Provisional && e.State == podnet.StateOpen)
		}
	}
}

// RememberAddressOfRow remembers the address of an existing port whose pod was deleted or created again
// while no controller was running.
func (pa *PreviousAddresses) RememberAddressOfRow(k rowgroup.Key, row nbrows.Summary) {
	if _, e, ok := pa.objects.EntryOf(k); ok && len(e.ClientAddresses().Own()) > 0 {
		return
	}
	for _, a := range row.OwnIPv4() {
		if !a.IsUnspecified() {
			pa.remember(derived.DHCPClient{Network: row.Network, Namespace: k.Namespace(), MAC: row.MAC}, a, false)
			return
		}
	}
}

// WaitForAddress returns the outcome of a new port that has to wait, because its node should request a previous address or
// stored lease from the DHCP server. It returns nil if the port has or had an address, or if none is remembered.
func (pa *PreviousAddresses) WaitForAddress(k rowgroup.Key, p *input.Pod, e input.Entry, network string) *derived.Outcome {
	if !pa.enabled || p.Launcher.Awaited() || e.State != "" || len(e.Addrs) > 0 || e.Stored != nil || !e.LeasesIPv4() {
		return nil
	}
	c := derived.DHCPClient{Network: network, Namespace: k.Namespace(), MAC: e.MAC}
	// A node may have got the address meanwhile. The client would decline it, and then ask for it again.
	isUsable := func(a netip.Addr) bool { return pa.networks.LayoutOfPort(k).CheckAddress(a) == nil }
	if p.VM != "" && !pa.written.Get(k) {
		lease, wait := pa.leases.leaseToStartOn(k, rowgroup.Lease(network, k.Namespace(), e.MAC))
		if wait != nil {
			return wait
		}
		if lease != nil && isUsable(lease.Addr.Addr()) {
			lease = pa.withoutOthersIdentity(e, network, *lease)
			return &derived.Outcome{Keep: true, Previous: &derived.PreviousAddress{Client: c, Addr: lease.Addr.Addr(), Lease: lease}}
		}
	}
	// An address from an old row may be an adopted one, which no DHCP server has leased.
	previous := pa.byClient.Get(c)
	if a := previous.Addr; a.IsValid() && isUsable(a) && !pa.arbiter.IsListedByOtherNIC(c.MAC, c.Network, a) && !pa.ranges.IsOpen(network, a) {
		return &derived.Outcome{Keep: true, Previous: &previous}
	}
	return nil
}

// withoutOthersIdentity removes the identity from a stored lease if another client has its identifier by now. The server would
// take the ADD for that client.
func (pa *PreviousAddresses) withoutOthersIdentity(e input.Entry, network string, lease podnet.StoredLease) *podnet.StoredLease {
	id := dhcpidentity.Decode(lease.Identity)[dhcpidentity.ClientID]
	if len(id) > 0 && pa.arbiter.IsClientIDOfOtherNIC(e, network, hex.EncodeToString(id)) {
		lease.Identity = ""
	}
	return &lease
}

// MarkWritten forgets a client's previous address, so that its port no longer waits for the address to be written. A
// stored lease is kept.
func (pa *PreviousAddresses) MarkWritten(k rowgroup.Key, c derived.DHCPClient) {
	pa.forget(c)
	if p, _, ok := pa.objects.EntryOf(k); ok && p.VM != "" {
		pa.written.Set(k, true, true)
	}
}

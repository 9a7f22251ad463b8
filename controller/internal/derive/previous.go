// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"k8s.io/utils/lru"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A DHCP server may forget a client that has released its lease, and later give it another address.
// No node knows which address a pod had on another node. So the controller remembers it, and writes
// it into the pod's annotation before it creates the port. When the node daemon asks for a lease,
// it then knows which address to request.

// maxPreviousAddresses is how many addresses are remembered for each namespace. So a namespace that
// creates and deletes many pods doesn't push out the addresses of others.
const maxPreviousAddresses = 512

// DHCPClient identifies a DHCP client by its network, namespace and MAC address. The namespace is included so that a pod
// can't get the previous address of a pod in another namespace.
type DHCPClient struct{ network, namespace, mac string }

// previousAddresses remembers the last address of each DHCP client whose pod currently has none.
type previousAddresses struct {
	objects  *sourceObjects
	rows     *existingRows
	networks *networks
	ranges   *staticRanges
	arbiter  *addressArbiter
	leases   *storedLeases

	enabled bool // the caller can write annotations

	*factMap[DHCPClient, netip.Addr]
	// order maps a namespace to its clients, in the order in which they were remembered.
	order map[string]*lru.Cache
	// written marks the ports of VMs for which the write of the previous address has succeeded or been given up since
	// their pod last changed.
	written *factMap[rowgroup.Key, bool]
}

func newPreviousAddresses(st *State, enabled bool) *previousAddresses {
	return &previousAddresses{
		objects:  st.objects,
		rows:     st.rows,
		networks: st.networks,
		ranges:   st.ranges,
		arbiter:  st.arbiter,
		leases:   st.leases,
		enabled:  enabled,
		factMap:  facts.NewMap[DHCPClient, netip.Addr](st.derivations, nil),
		written:  facts.NewMap[rowgroup.Key, bool](st.derivations, nil),
		order:    map[string]*lru.Cache{},
	}
}

func (pa *previousAddresses) remember(c DHCPClient, a netip.Addr) {
	if pa.order[c.namespace] == nil {
		pa.order[c.namespace] = lru.NewWithEvictionFunc(maxPreviousAddresses, func(old lru.Key, _ any) { pa.Set(old.(DHCPClient), netip.Addr{}, false) })
	}
	pa.order[c.namespace].Add(c, nil)
	pa.Set(c, a, true)
}

func (pa *previousAddresses) forget(c DHCPClient) {
	order := pa.order[c.namespace]
	if order == nil {
		return
	}
	order.Remove(c)
	if order.Len() == 0 {
		delete(pa.order, c.namespace)
	}
}

// rememberRemovedAddresses remembers the addresses that have disappeared from a pod's annotation, for example after a
// failed ADD. now is the current pod of that name, or nil.
func (pa *previousAddresses) rememberRemovedAddresses(old, now *pod) {
	if old == nil {
		return
	}
	for _, e := range old.entries {
		pa.written.Set(e.key, false, false)
		if now != nil {
			// A guest that has adopted an address has no use for the lease that its node has released.
			if e, ok := now.entry(e.key); ok && (e.lastLeasedAddr().IsValid() || e.hasAdoptedIPv4()) {
				continue
			}
		}
		c := DHCPClient{pa.networks.networkOfPort(e.key), e.key.Namespace(), e.mac}
		if c.network == "" || !e.lastLeasedAddr().IsValid() {
			continue
		}
		rejected := pa.arbiter.isListedByOtherNIC(c.mac, c.network, e.lastLeasedAddr()) && !pa.rows.Get(e.key).hasAddr(e.lastLeasedAddr())
		if !rejected {
			pa.remember(c, e.lastLeasedAddr())
		}
	}
}

// rememberAddressOfRow remembers the address of an existing port whose pod was deleted or created again
// while no controller was running.
func (pa *previousAddresses) rememberAddressOfRow(k rowgroup.Key, row rowSummary) {
	if _, e, ok := pa.objects.annotationEntryOf(k); ok && len(e.clientAddresses().Own()) > 0 {
		return
	}
	for _, a := range row.ownIPv4() {
		if !a.IsUnspecified() {
			pa.remember(DHCPClient{row.network, k.Namespace(), row.mac}, a)
			return
		}
	}
}

// PreviousAddress is the address to write into the annotation of a port's pod before the port is created.
type PreviousAddress struct {
	Client DHCPClient
	Addr   netip.Addr
	// Lease is the stored lease of a virtual machine; nil for none.
	Lease *podnet.StoredLease
}

// waitForAddress returns the outcome of a new port that has to wait, because its node should request a previous address or
// stored lease from the DHCP server. It returns nil if the port has or had an address, or if none is remembered.
func (pa *previousAddresses) waitForAddress(k rowgroup.Key, p *pod, e annotationEntry, network string) *Outcome {
	if !pa.enabled || p.launcher.Awaited() || e.State != "" || len(e.addrs) > 0 || e.Stored != nil || !e.leasesIPv4() {
		return nil
	}
	c := DHCPClient{network, k.Namespace(), e.mac}
	// A node may have got the address meanwhile. The client would decline it, and then ask for it again.
	isUsable := func(a netip.Addr) bool { return pa.networks.layoutOfPort(k).checkAddress(a) == nil }
	if p.vm != "" && !pa.written.Get(k) {
		lease, wait := pa.leases.leaseToStartOn(k, rowgroup.Lease(network, k.Namespace(), e.mac))
		if wait != nil {
			return wait
		}
		if lease != nil && isUsable(lease.Addr.Addr()) {
			return &Outcome{Keep: true, Previous: &PreviousAddress{Client: c, Addr: lease.Addr.Addr(), Lease: lease}}
		}
	}
	// An address from an old row may be an adopted one, which no DHCP server has leased.
	if a := pa.Get(c); a.IsValid() && isUsable(a) && !pa.arbiter.isListedByOtherNIC(c.mac, c.network, a) && !pa.ranges.isOpen(network, a) {
		return &Outcome{Keep: true, Previous: &PreviousAddress{Client: c, Addr: a}}
	}
	return nil
}

// Edit writes the previous address into the pod's annotation, where the node daemon reads it.
func (f PreviousAddress) Edit(e *podnet.Entry) {
	if len(e.Addrs) == 0 && e.DHCP.State == "" { // otherwise it is too late, because the pod already has or had a lease
		e.DHCP.Former = f.Addr
		e.DHCP.Stored = f.Lease
	}
}

// markWritten forgets a client's previous address, so that its port no longer waits for the address to be written. A
// stored lease is kept.
func (pa *previousAddresses) markWritten(k rowgroup.Key, c DHCPClient) {
	pa.forget(c)
	if p, _, ok := pa.objects.annotationEntryOf(k); ok && p.vm != "" {
		pa.written.Set(k, true, true)
	}
}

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

// maxFormer is how many addresses are remembered for each namespace. So a namespace that
// creates and deletes many pods doesn't push out the addresses of others.
const maxFormer = 512

// DHCPClient is a DHCP client. The namespace keeps pods from getting the addresses of other namespaces.
type DHCPClient struct{ network, namespace, mac string }

// formerAddresses has the last addresses of clients whose pods have none now.
type formerAddresses struct {
	enabled  bool // annotations can be written
	objects  *sourceObjects
	networks *networks
	ports    *portIndexes

	*factMap[DHCPClient, netip.Addr]
	// order has the clients of each namespace, in the order in which they were remembered.
	order map[string]*lru.Cache
	// told has the ports whose entry was written, or could not be, since their pod last changed.
	told *factMap[rowgroup.Key, bool]
}

func newFormerAddresses(st *State, enabled bool) *formerAddresses {
	return &formerAddresses{
		enabled:  enabled,
		objects:  st.objects,
		networks: st.networks,
		ports:    st.ports,
		factMap:  facts.NewMap[DHCPClient, netip.Addr](st.derivations, nil),
		told:     facts.NewMap[rowgroup.Key, bool](st.derivations, nil),
		order:    map[string]*lru.Cache{},
	}
}

func (f *formerAddresses) remember(c DHCPClient, a netip.Addr) {
	if f.order[c.namespace] == nil {
		f.order[c.namespace] = lru.NewWithEvictionFunc(maxFormer, func(old lru.Key, _ any) { f.Set(old.(DHCPClient), netip.Addr{}, false) })
	}
	f.order[c.namespace].Add(c, nil)
	f.Set(c, a, true)
}

func (f *formerAddresses) forget(c DHCPClient) {
	order := f.order[c.namespace]
	if order == nil {
		return
	}
	if order.Remove(c); order.Len() == 0 {
		delete(f.order, c.namespace)
	}
}

// leasesIPv4 reports whether the entry has a DHCPv4 client.
func (e entry) leasesIPv4() bool { return !e.IPv6Only && !e.static.IPv4().IsValid() }

// last returns the leased address that the entry's client has, else the one that it had; the zero Addr for neither.
func (e entry) last() netip.Addr {
	if !e.leasesIPv4() {
		return netip.Addr{}
	}
	if p := e.leased(); p.IsValid() {
		return p.Addr()
	}
	return e.Former
}

// rememberPod remembers the addresses that have gone from a pod's entries, for example after a
// failed ADD. now is the present pod of that name, or nil.
func (f *formerAddresses) rememberPod(old, now *pod) {
	if old == nil {
		return
	}
	for _, e := range old.entries {
		f.told.Set(e.key, false, false)
		if now != nil {
			if e, ok := now.entry(e.key); ok && e.last().IsValid() {
				continue
			}
		}
		c := DHCPClient{f.networks.of(e.key), e.key.Namespace(), e.mac}
		if c.network == "" || !e.last().IsValid() {
			continue
		}
		refused := f.isAnothers(c, e.last()) && !f.networks.rows.Get(e.key).hasAddr(e.last())
		if !refused {
			f.remember(c, e.last())
		}
	}
}

// isAnothers reports whether the pod of another client on c's network has an address. A server that has lost
// its database would lease it to c on request, and the controller would refuse it.
func (f *formerAddresses) isAnothers(c DHCPClient, a netip.Addr) bool {
	for port := range f.ports.byIP.Get(a.String()) {
		_, e, ok := f.objects.entryOf(port)
		if ok && e.mac != c.mac && e.hasAddr(a) && f.networks.of(port) == c.network {
			return true
		}
	}
	return false
}

// rememberRow remembers the address of an existing port whose pod was deleted or created again
// while no controller was running.
func (f *formerAddresses) rememberRow(k rowgroup.Key, row held) {
	if _, e, ok := f.objects.entryOf(k); ok && len(e.addrs) > 0 {
		return
	}
	for _, a := range row.leased() {
		if !a.IsUnspecified() {
			f.remember(DHCPClient{row.network, k.Namespace(), row.mac}, a)
			return
		}
	}
}

// FormerAddress is the address to write into the annotation of a port's pod before the port is created.
type FormerAddress struct {
	Client DHCPClient
	Addr   netip.Addr
	// Lease is the stored lease of a virtual machine; nil for none.
	Lease *podnet.StoredLease
}

// formerAddress returns nil if the port has or had an address, or if there is nothing to tell its node.
func (st *State) formerAddress(k rowgroup.Key, p *pod, e entry, network string) *FormerAddress {
	if !st.former.enabled || p.launcher.Awaited() || e.State != "" || len(e.addrs) > 0 || e.Stored != nil || !e.leasesIPv4() {
		return nil
	}
	c := DHCPClient{network, k.Namespace(), e.mac}
	if p.vm != "" && !st.former.told.Get(k) {
		if lease := st.storedLease(rowgroup.Lease(network, k.Namespace(), e.mac)); lease != nil {
			return &FormerAddress{Client: c, Addr: lease.Addr.Addr(), Lease: lease}
		}
	}
	if a := st.former.Get(c); a.IsValid() && !st.former.isAnothers(c, a) {
		return &FormerAddress{Client: c, Addr: a}
	}
	return nil
}

// Edit is the EntryEdit that tells the pod's node the address.
func (f FormerAddress) Edit(e *podnet.Entry) {
	if len(e.Addrs) == 0 && e.DHCP.State == "" { // else it is too late: it has had a lease
		e.DHCP.Former = f.Addr
		e.DHCP.Stored = f.Lease
	}
}

// ForgetFormerAddress forgets a client's former address, so that its port no longer waits for it to be written.
// A stored lease stays.
func (st *State) ForgetFormerAddress(k rowgroup.Key, c DHCPClient) {
	st.former.forget(c)
	if p, _, ok := st.objects.entryOf(k); ok && p.vm != "" {
		st.former.told.Set(k, true, true)
	}
}

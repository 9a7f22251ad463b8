// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package grants

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
)

// Usage follows which addresses are granted to a workload, or kept for a stopped VM. It collects those of a network
// when it is first asked, and then follows them one by one.
type Usage struct {
	ranges  *Ranges
	adopted *AdoptionRecords
	changed func(AddrOnNetwork)

	// granted holds how many entries are granted an address, by NAD.
	granted map[string]map[netip.Addr]int
	// used holds the sorted addresses of the networks that are followed.
	used map[string][]netip.Addr
}

func newUsage(ranges *Ranges, records *AdoptionRecords, changed func(AddrOnNetwork)) *Usage {
	return &Usage{
		ranges:  ranges,
		adopted: records,
		changed: changed,
		granted: map[string]map[netip.Addr]int{},
		used:    map[string][]netip.Addr{},
	}
}

// isKnown returns false while the records are awaited, unless these can't be read.
func (u *Usage) isKnown() bool { return !u.adopted.Awaited() || u.adopted.ReadErr != nil }

// on returns the sorted addresses that are used on a network. The caller must not keep or change them.
func (u *Usage) on(network string) []netip.Addr {
	used, isFollowed := u.used[network]
	if isFollowed {
		return used
	}
	for a := range u.adopted.byNetwork.Peek(network) {
		if u.isKept(AddrOnNetwork{network, a}) {
			used = append(used, a)
		}
	}
	for nad := range u.ranges.nadsByNetwork[network] {
		used = slices.AppendSeq(used, maps.Keys(u.granted[nad]))
	}
	u.used[network] = sortedDistinct(used)
	return u.used[network]
}

// invalidate has the addresses of a network collected again.
func (u *Usage) invalidate(network string) {
	delete(u.used, network)
}

// nadMoved looks at the addresses of a NAD again, on its old and new network.
func (u *Usage) nadMoved(nad, old, now string) {
	for a := range u.granted[nad] {
		u.Update(AddrOnNetwork{old, a})
		u.Update(AddrOnNetwork{now, a})
	}
}

// rangesChanged looks at the recorded addresses in some ranges again.
func (u *Usage) rangesChanged(network string, ranges staticrange.Ranges) {
	if len(ranges) == 0 {
		return
	}
	for a := range u.adopted.byNetwork.Peek(network) {
		if ranges.Contains(a) {
			u.Update(AddrOnNetwork{network, a})
		}
	}
}

// countEntry adds the granted addresses of an entry if n is 1, and removes them if n is -1.
func (u *Usage) countEntry(e input.Entry, n int) {
	if e.Static == nil && e.Adoption.IsZero() {
		return
	}
	nad := e.Key.NAD()
	for _, a := range e.GrantedAddrs() {
		before := u.granted[nad][a]
		collections.Put(u.granted, nad, a, before+n)
		if before+n == 0 {
			collections.Delete(u.granted, nad, a)
		}
		if before == 0 || before+n == 0 {
			u.Update(AddrOnNetwork{u.ranges.NetworkOfNAD(nad), a})
		}
	}
}

// Update looks at one address again.
func (u *Usage) Update(at AddrOnNetwork) {
	used, isFollowed := u.used[at.Network]
	if !isFollowed {
		return
	}
	i, wasUsed := slices.BinarySearchFunc(used, at.Addr, netip.Addr.Compare)
	switch isUsed := u.isKept(at) || u.isGranted(at); {
	case isUsed == wasUsed:
		return
	case isUsed:
		u.used[at.Network] = slices.Insert(used, i, at.Addr)
	default:
		u.used[at.Network] = slices.Delete(used, i, i+1)
	}
	u.changed(at)
}

// isKept reports whether an address has a record, in an open range or a void item of its network.
func (u *Usage) isKept(at AddrOnNetwork) bool {
	if u.adopted.byAddr.Peek(at) == nil {
		return false
	}
	mayContain := func(it staticrange.Item) bool { return it.MayContain(at.Addr) }
	return u.ranges.IsOpen(at.Network, at.Addr) || slices.ContainsFunc(u.ranges.lists.void.Peek(at.Network), mayContain)
}

func (u *Usage) isGranted(at AddrOnNetwork) bool {
	for nad := range u.ranges.nadsByNetwork[at.Network] {
		if u.granted[nad][at.Addr] > 0 {
			return true
		}
	}
	return false
}

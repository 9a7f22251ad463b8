// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/collections"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/staticrange"
)

// addressUsage follows which addresses are granted to a workload, or kept for a stopped VM. It collects those of a network
// when it is first asked, and then follows them one by one.
type addressUsage struct {
	ranges  *staticRanges
	adopted *adoptionRecords
	changed func(addrOnNetwork)

	// granted holds how many entries are granted an address, by NAD.
	granted map[string]map[netip.Addr]int
	// used holds the sorted addresses of the networks that are followed.
	used map[string][]netip.Addr
}

func newAddressUsage(st *State, changed func(addrOnNetwork)) *addressUsage {
	return &addressUsage{
		ranges:  st.ranges,
		adopted: st.adopted,
		changed: changed,
		granted: map[string]map[netip.Addr]int{},
		used:    map[string][]netip.Addr{},
	}
}

// isKnown returns false while the records are awaited, unless these can't be read.
func (u *addressUsage) isKnown() bool { return !u.adopted.awaited() || u.adopted.readErr != nil }

// on returns the sorted addresses that are used on a network. The caller must not keep or change them.
func (u *addressUsage) on(network string) []netip.Addr {
	used, isFollowed := u.used[network]
	if isFollowed {
		return used
	}
	for a := range u.adopted.byNetwork.Peek(network) {
		if u.isKept(addrOnNetwork{network, a}) {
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
func (u *addressUsage) invalidate(network string) {
	delete(u.used, network)
}

// nadMoved looks at the addresses of a NAD again, on its old and new network.
func (u *addressUsage) nadMoved(nad, old, now string) {
	for a := range u.granted[nad] {
		u.update(addrOnNetwork{old, a})
		u.update(addrOnNetwork{now, a})
	}
}

// rangesChanged looks at the recorded addresses in some ranges again.
func (u *addressUsage) rangesChanged(network string, ranges staticrange.Ranges) {
	if len(ranges) == 0 {
		return
	}
	for a := range u.adopted.byNetwork.Peek(network) {
		if ranges.Contains(a) {
			u.update(addrOnNetwork{network, a})
		}
	}
}

// countEntry adds the granted addresses of an entry if n is 1, and removes them if n is -1.
func (u *addressUsage) countEntry(e annotationEntry, n int) {
	if e.static == nil && e.adoption.IsZero() {
		return
	}
	nad := e.key.NAD()
	for _, a := range e.grantedAddrs() {
		before := u.granted[nad][a]
		collections.Put(u.granted, nad, a, before+n)
		if before+n == 0 {
			collections.Delete(u.granted, nad, a)
		}
		if before == 0 || before+n == 0 {
			u.update(addrOnNetwork{u.ranges.networkOfNAD(nad), a})
		}
	}
}

// update looks at one address again.
func (u *addressUsage) update(at addrOnNetwork) {
	used, isFollowed := u.used[at.network]
	if !isFollowed {
		return
	}
	i, wasUsed := slices.BinarySearchFunc(used, at.addr, netip.Addr.Compare)
	switch isUsed := u.isKept(at) || u.isGranted(at); {
	case isUsed == wasUsed:
		return
	case isUsed:
		u.used[at.network] = slices.Insert(used, i, at.addr)
	default:
		u.used[at.network] = slices.Delete(used, i, i+1)
	}
	u.changed(at)
}

// isKept reports whether an address has a record, in an open range or a void item of its network.
func (u *addressUsage) isKept(at addrOnNetwork) bool {
	if u.adopted.byAddr.Peek(at) == nil {
		return false
	}
	mayContain := func(it staticrange.Item) bool { return it.MayContain(at.addr) }
	return u.ranges.isOpen(at.network, at.addr) || slices.ContainsFunc(u.ranges.lists.void.Peek(at.network), mayContain)
}

func (u *addressUsage) isGranted(at addrOnNetwork) bool {
	for nad := range u.ranges.nadsByNetwork[at.network] {
		if u.granted[nad][at.addr] > 0 {
			return true
		}
	}
	return false
}

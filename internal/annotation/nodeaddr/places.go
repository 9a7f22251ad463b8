// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nodeaddr

import (
	"net/netip"

	"k8s.io/apimachinery/pkg/util/sets"
)

// places collects the interfaces of a node, and finds the one to which an address belongs. A node can have thousands of
// addresses, such as egress IPs.
type places struct {
	interfaces []Interface
	known      sets.Set[netip.Addr]
	// first maps a subnet to the index of the first interface that is in it.
	first map[netip.Prefix]int
}

func newPlaces(interfaces []Interface) *places {
	all := &places{known: sets.New[netip.Addr](), first: map[netip.Prefix]int{}}
	for _, i := range interfaces {
		all.addInterface(i)
	}
	return all
}

func (all *places) addInterface(i Interface) {
	for _, p := range i.IPs {
		all.note(p, len(all.interfaces))
	}
	all.interfaces = append(all.interfaces, i)
}

func (all *places) note(p netip.Prefix, index int) {
	all.known.Insert(p.Addr())
	if earlier, ok := all.first[p.Masked()]; !ok || index < earlier {
		all.first[p.Masked()] = index
	}
}

// addAddress adds an address to the first interface that has its subnet, or else as an untagged interface of its own.
func (all *places) addAddress(p netip.Prefix) {
	if !p.Addr().IsGlobalUnicast() || all.known.Has(p.Addr()) {
		return
	}
	index := len(all.interfaces)
	for bits := range p.Addr().BitLen() + 1 {
		if i, ok := all.first[netip.PrefixFrom(p.Addr(), bits).Masked()]; ok {
			index = min(index, i)
		}
	}
	if index == len(all.interfaces) {
		all.interfaces = append(all.interfaces, Interface{})
	}
	all.interfaces[index].IPs = append(all.interfaces[index].IPs, p)
	all.note(p, index)
}

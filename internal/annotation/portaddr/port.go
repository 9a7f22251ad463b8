// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portaddr

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OfPort returns the addresses of an entry's own MAC address, followed by those of its stations.
func OfPort(e podnet.Entry, isVM bool) List {
	list := OfNIC(e, isVM)
	for _, s := range e.Stations {
		if s.Addr.IsValid() {
			station := Client{MAC: s.MAC, State: s.State, GuestSetsIPv4: true, Addrs: []netip.Prefix{s.Addr}}
			list = append(list, station.List()...)
		}
	}
	return list
}

// Allowed returns the used addresses of a port, without those that the controller's answers in its entry rule out.
// problems are the controller's problems in that entry.
func Allowed(e podnet.Entry, isVM bool, problems []entryproblem.Problem) List {
	own := e.MAC.String()
	return OfPort(e, isVM).Where(func(a Address) bool {
		if a.MAC != own {
			return e.Admission.Admits(a.MAC) && !e.Admission.HasConflict(a.MAC)
		}
		rejects := func(p entryproblem.Problem) bool {
			return !p.Advisory && (p.Fact.Address == a.Addr() || p.Fact.MAC == own)
		}
		return a.IsUsed() && !slices.ContainsFunc(problems, rejects)
	})
}

// OfMAC returns the addresses of one MAC address.
func (l List) OfMAC(mac string) List { return l.Where(func(a Address) bool { return a.MAC == mac }) }

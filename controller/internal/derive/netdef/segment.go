// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A segment is a broadcast domain. All localnet networks with the same physical network and VLAN are on one segment,
// whatever their names. A layer2 network is a segment by itself.

// IsOnSegmentOf reports whether a port is on a network, or on another network of the same segment.
func (nets *Networks) IsOnSegmentOf(k rowgroup.Key, network string) bool {
	return nets.ShareSegment(network, nets.NetworkOfPort(k))
}

// ShareSegment reports whether two networks are the same, or on one segment.
func (nets *Networks) ShareSegment(network, other string) bool {
	if other == network {
		return true
	}
	ours, ok := nets.localnetVLAN(network)
	if !ok {
		return false
	}
	theirs, ok := nets.localnetVLAN(other)
	return ok && ours == theirs
}

// localnetVLAN returns the VLAN of a localnet network. ok is false for a layer2 network, and if the network's settings are
// not known. An Observer knows none, since only the rows say which of a network's NADs defines it.
func (nets *Networks) localnetVLAN(network string) (on nbrows.VLAN, ok bool) {
	s := nets.rows.LastKnownSettings(network)
	if nads := nets.Served.Get(network); len(nads) > 0 {
		s = nads[0].Settings()
	}
	return s.VLAN(), s != nbrows.NetworkSettings{} && s.Topology == ""
}

// neighborsAmong maps each served network to the other ones on its segment, if there are any.
func neighborsAmong(served map[string]ServedNADs) map[string][]string {
	neighbors, byVLAN := map[string][]string{}, map[nbrows.VLAN][]string{}
	for _, network := range slices.Sorted(maps.Keys(served)) {
		nads := served[network]
		if len(nads) == 0 || nads[0].Conf.Topology != podnet.TopologyLocalnet {
			continue
		}
		on := nbrows.VLANOf(nads[0].Conf)
		for _, other := range byVLAN[on] {
			neighbors[network] = append(neighbors[network], other)
			neighbors[other] = append(neighbors[other], network)
		}
		byVLAN[on] = append(byVLAN[on], network)
	}
	return neighbors
}

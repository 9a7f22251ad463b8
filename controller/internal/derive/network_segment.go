// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A segment is a broadcast domain. All localnet networks with the same physical network and VLAN are on one segment,
// whatever their names. A layer2 network is a segment by itself.

// isOnSegmentOf reports whether a port is on a network, or on another network of the same segment.
func (nets *networks) isOnSegmentOf(k rowgroup.Key, network string) bool {
	return nets.shareSegment(network, nets.networkOfPort(k))
}

// shareSegment reports whether two networks are the same, or on one segment.
func (nets *networks) shareSegment(network, other string) bool {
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
func (nets *networks) localnetVLAN(network string) (on vlan, ok bool) {
	s := nets.rows.lastKnownSettings(network)
	if nads := nets.served.Get(network); len(nads) > 0 {
		s = nads[0].settings()
	}
	return s.vlan(), s != networkSettings{} && s.Topology == ""
}

// neighborsAmong maps each served network to the other ones on its segment, if there are any.
func neighborsAmong(served map[string]servedNADs) map[string][]string {
	neighbors, byVLAN := map[string][]string{}, map[vlan][]string{}
	for _, network := range slices.Sorted(maps.Keys(served)) {
		nads := served[network]
		if len(nads) == 0 || nads[0].conf.Topology != podnet.TopologyLocalnet {
			continue
		}
		on := vlanOf(nads[0].conf)
		for _, other := range byVLAN[on] {
			neighbors[network] = append(neighbors[network], other)
			neighbors[other] = append(neighbors[other], network)
		}
		byVLAN[on] = append(byVLAN[on], network)
	}
	return neighbors
}

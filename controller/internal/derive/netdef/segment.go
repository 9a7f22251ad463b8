// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

// IsOnSegmentOf reports whether a port is on a network, or on another network of the same segment.
func (nets *Networks) IsOnSegmentOf(k rowgroup.Key, network string) bool {
	return nets.ShareSegment(network, nets.NetworkOfPort(k))
}

// ShareSegment reports whether two networks are the same, or on one segment.
func (nets *Networks) ShareSegment(network, other string) bool {
	if other == network {
		return true
	}
	ours, ok := nets.segmentOf(network)
	if !ok {
		return false
	}
	theirs, ok := nets.segmentOf(other)
	return ok && ours == theirs
}

// segmentOf returns the segment of a network. ok is false if the network's settings are not known. An Observer knows none,
// since only the rows say which of a network's NADs defines it.
func (nets *Networks) segmentOf(network string) (on segment.Segment, ok bool) {
	s := nets.rows.LastKnownSettings(network)
	if nads := nets.Served.Get(network); len(nads) > 0 {
		s = nads[0].Settings()
	}
	return s.Segment(network), s != netsettings.Settings{}
}

// HasOutsideHosts reports whether a network's segment has them. That is known even without the network's other settings.
func (nets *Networks) HasOutsideHosts(network string) bool {
	return netsettings.Settings{Topology: nets.Topology(network).Name}.Segment(network).HasOutsideHosts()
}

// neighborsAmong maps each served network to the other ones on its segment, if there are any.
func neighborsAmong(served map[string]ServedNADs) map[string][]string {
	neighbors, bySegment := map[string][]string{}, map[segment.Segment][]string{}
	for _, network := range slices.Sorted(maps.Keys(served)) {
		nads := served[network]
		if len(nads) == 0 {
			continue
		}
		on := nads[0].Settings().Segment(network)
		for _, other := range bySegment[on] {
			neighbors[network] = append(neighbors[network], other)
			neighbors[other] = append(neighbors[other], network)
		}
		bySegment[on] = append(bySegment[on], network)
	}
	return neighbors
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"context"
	"fmt"
	"sort"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// unlimited is the capacity of a segment without an enforced limit. It is more than the pods that a kubelet runs.
const unlimited = 1000

// Room says how many ports fit on a segment.
type Room struct {
	// Capacity includes the ports that the segment has already.
	Capacity int
	IsFull   bool
}

// Rooms returns the room for some networks, which are given by their segments. It leaves out the segments that have no bridge.
func (g *Gate) Rooms(ctx context.Context, names map[state.Segment][]string) (map[state.Segment]Room, error) {
	select {
	case <-g.versionRead:
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for ovn-controller's version: %w", ctx.Err())
	}
	inventory, err := g.cfg.Switch.Inventory(ctx)
	if err != nil {
		return nil, err
	}
	networks := g.currentNetworks(inventory)
	uplinks := inventory.Uplinks()
	routers := inventory.GatewayRouters()
	rooms := map[state.Segment]Room{}
	for on := range names {
		s := segmentOf(inventory, on)
		if on.HasOutsideHosts() && !inventory.HasBridge(s.bridge) {
			continue
		}
		empty := network{segment: s, uplinks: uplinks[s.bridge], routers: routers[s.bridge]}
		rooms[on] = g.limit.Load().roomFor(networks, names[on], empty)
	}
	return rooms, nil
}

// roomFor returns the room of the named network that has the most, so that a further NAD takes nothing from the others. empty
// describes a network without ports on their segment.
func (l portLimit) roomFor(networks map[string]network, names []string, empty network) Room {
	if !l.enforced {
		return Room{Capacity: unlimited}
	}
	const unnamed = ""
	networks[unnamed] = empty
	defer delete(networks, unnamed)
	free := l.freePorts(networks, unnamed)
	for _, name := range names {
		if n, exists := networks[name]; exists && n.segment == empty.segment {
			free = max(free, l.freePorts(networks, name))
		}
	}
	capacity := portsPerSegment(networks)[empty.segment] + free
	return Room{Capacity: min(capacity, max(unlimited, l.ports)), IsFull: free == 0}
}

// freePorts returns how many more ports admitPort would add to one of the networks.
func (l portLimit) freePorts(networks map[string]network, name string) int {
	before := l.broadcastCosts(networks)
	original := networks[name]
	defer func() { networks[name] = original }()
	return sort.Search(max(unlimited, l.ports), func(admitted int) bool {
		larger := original
		larger.supposed = admitted + 1
		networks[name] = larger
		_, isExceeded := l.exceededSegment(before, l.broadcastCosts(networks))
		return isExceeded
	})
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package portlimit keeps a node from having more ports than a broadcast can reach.
//
// Open vSwitch drops a frame if its path through the flow tables takes more than 4,096 resubmits. OVN spends some on
// each local port of a switch. The physical bridge floods a frame to all networks on its VLAN within the same budget.
// So the limit is that of a segment: one VLAN of one bridge.
//
// An overlay is a segment by itself: each node floods to its own ports of that switch, and the sender's also to the
// router and the tunnels. A broadcast on the overlay's uplink ends in the router.
//
// The package also warns when the kernel's backlog is too small for the copies of a few broadcasts.
package portlimit

import (
	"context"
	"fmt"
	"sort"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
)

// portLimit says how many ports the node may have on one VLAN of a bridge, or on one overlay.
type portLimit struct {
	ports int // 0 allows any number
	// enforced is false if reaching the limit only causes a warning.
	enforced bool
	// batch is how many ports of one network OVN serves before it starts a new budget of resubmits. 0 means that all
	// ports share one budget.
	batch int
	// perPort is how many resubmits a port takes. It is 0 with --max-ports, which doesn't count gateway routers.
	perPort int
	// origin says where the number comes from.
	origin string
}

const (
	// networkCost is how many ports each further network on the same VLAN counts as.
	networkCost = 5
	// overlayCost is how many ports an overlay's router, node port and tunnels count as. Only the userspace datapath
	// spends resubmits on a tunnel. TestSitePortLimitOnOverlay checks it.
	overlayCost = 5
	// A network on another VLAN of the bridge costs one resubmit. A VLAN that is at its port limit has at least
	// spareResubmits left, and a port costs at least portResubmits.
	spareResubmits = 6
	portResubmits  = 13
	// OVN-Kubernetes' first gateway router takes up to firstRouterResubmits, because it gets a request for the node's address
	// twice, and answers within the same budget. The router of each primary user-defined network takes furtherRouterResubmits
	// if it answers too. Newer releases prevent that with the port flag no-flood, but a restart of ovs-vswitchd loses it for a while.
	// TestSitePortLimitBesideGateway checks both.
	firstRouterResubmits   = 450
	furtherRouterResubmits = 240
)

// segment is a broadcast domain on the node.
type segment struct {
	bridge string
	vlan   int
	// overlay describes a layer2 or layer3 network, which has no bridge.
	overlay string
}

func (s segment) String() string {
	if s.overlay != "" {
		return s.overlay
	}
	if s.vlan == 0 {
		return fmt.Sprintf("bridge %s (untagged)", s.bridge)
	}
	return fmt.Sprintf("bridge %s (VLAN %d)", s.bridge, s.vlan)
}

// network holds the node's ports of one logical switch.
type network struct {
	segment
	// label is the network's value for the metric label physical_network: see state.Segment.Label.
	label string
	ports map[string]bool
	// supposed is a number of further ports, with which freePorts tries out how many fit.
	supposed int
	// uplinks is how many uplinks of overlays its bridge has. Open vSwitch's database doesn't have their VLANs.
	uplinks int
	// routers are OVN-Kubernetes' gateway routers on its bridge.
	routers vswitch.GatewayRouters
}

// broadcastCosts returns the resubmits that a broadcast takes on each VLAN or overlay, as an equivalent number of ports.
func (l portLimit) broadcastCosts(networks map[string]network) map[segment]int {
	counts := map[segment]int{}
	onSegment := map[segment]int{}
	onBridge := map[string]int{}
	uplinks := map[string]int{}
	routers := map[string]vswitch.GatewayRouters{}
	for _, n := range networks {
		ports := len(n.ports) + n.supposed
		if ports == 0 {
			continue
		}
		if l.batch > 0 {
			ports = min(ports, l.batch)
		}
		counts[n.segment] += ports
		if n.overlay != "" {
			counts[n.segment] += overlayCost
			continue
		}
		onSegment[n.segment]++
		onBridge[n.bridge]++
		uplinks[n.bridge] = n.uplinks
		if l.perPort > 0 {
			routers[n.bridge] = n.routers
		}
	}
	for s, sharing := range onSegment {
		counts[s] += (sharing - 1 + uplinks[s.bridge]) * networkCost
		excess := onBridge[s.bridge] - sharing - spareResubmits
		if r := routers[s.bridge]; r.VLAN == s.vlan {
			counts[s] += l.routerCost(r.Count)
		} else {
			excess += r.Count
		}
		counts[s] += (excess + portResubmits - 1) / portResubmits
	}
	return counts
}

// routerCost returns how many ports the gateway routers on a VLAN count as.
func (l portLimit) routerCost(routers int) int {
	if routers == 0 {
		return 0
	}
	resubmits := firstRouterResubmits + (routers-1)*furtherRouterResubmits
	return (resubmits + l.perPort - 1) / l.perPort
}

// routerNote returns the end of a message about a full segment, or "" if its bridge's gateway routers are not on it.
func (l portLimit) routerNote(routers vswitch.GatewayRouters, s segment) string {
	if l.perPort == 0 || routers.Count == 0 || routers.VLAN != s.vlan {
		return ""
	}
	return fmt.Sprintf("; OVN-Kubernetes' gateway routers (%d) count as %d of these ports, so another VLAN has more room", routers.Count, l.routerCost(routers.Count))
}

// exceededSegment returns a segment whose cost has grown beyond an enforced limit.
func (l portLimit) exceededSegment(before, after map[segment]int) (segment, bool) {
	for s, count := range after {
		if l.enforced && count > l.ports && count > before[s] {
			return s, true
		}
	}
	return segment{}, false
}

// admitPort adds a port to one of the networks. It returns an error if that takes any segment beyond an enforced limit.
// A port that the network already has costs nothing.
func (l portLimit) admitPort(networks map[string]network, name, port string) (warning string, err error) {
	before := l.broadcastCosts(networks)
	networks[name].ports[port] = true
	after := l.broadcastCosts(networks)
	if s, isExceeded := l.exceededSegment(before, after); isExceeded {
		return "", fmt.Errorf("%w: its attachments on %s count as %d ports, and the limit is %d (%s); this one would make %d, and with too many Open vSwitch drops broadcasts for all of them; "+
			"run the pod on another node, or change the node daemon's --max-ports%s", ErrFull, s, before[s], l.ports, l.origin, after[s], l.routerNote(networks[name].routers, s))
	}
	s := networks[name].segment
	if l.enforced || l.ports == 0 || after[s] < l.ports {
		return "", nil
	}
	return fmt.Sprintf("the node's attachments on %s count as %d ports, and the limit is unknown (%s); above the limit, Open vSwitch drops broadcasts for all of them; "+
		"spread the pods over more nodes, or set the node daemon's --max-ports", s, after[s], l.origin), nil
}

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

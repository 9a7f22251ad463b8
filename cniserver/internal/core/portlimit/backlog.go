// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"context"
	"math/bits"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// The kernel's datapath copies a broadcast to all ports at once. A veth puts its copy into the backlog of the current
// processor, which the kernel processes only after the whole batch of received frames. What exceeds
// net.core.netdev_max_backlog is dropped, so the ports at the end of the flood miss broadcasts that arrive together.

const (
	// leastBurst is how many broadcasts must fit into the backlog together. With the kernel's default of 1,000 that
	// allows 123 ports, so kubelet's default of 110 pods causes no warning.
	leastBurst = 8
	// fullBurst is how many broadcasts the recommended backlog has room for. The kernel takes up to 64 frames from a
	// NIC in one batch.
	fullBurst = 64
	// nodeCopies are the copies of a broadcast for the physical bridge's own interface and for the node's port.
	nodeCopies = 2

	backlogInterval = time.Minute
)

// backlogWarning returns a warning if a netdev_max_backlog of this size is too small for the ports, and otherwise nil.
// The recommended value is a power of two, so that it doesn't change with each pod.
func backlogWarning(ports, size int) *evidence.SmallBacklog {
	copies := ports + nodeCopies
	if ports == 0 || copies*leastBurst <= size {
		return nil
	}
	return &evidence.SmallBacklog{Ports: ports, Value: size, Recommended: 1 << bits.Len(uint(copies*fullBurst-1))}
}

// portsPerSegment returns how many copies of a broadcast each segment makes. Unlike in broadcastCosts, OVN's batching of
// ports doesn't reduce the number.
func portsPerSegment(networks map[string]network) map[segment]int {
	ports := map[segment]int{}
	for _, n := range networks {
		ports[n.segment] += len(n.ports)
	}
	return ports
}

// backlogSize returns the value of net.core.netdev_max_backlog, and false if it doesn't matter or can't be read. The
// userspace datapath sends each copy by itself. Only the kernel's first network namespace has the sysctl, so a node
// that is a container doesn't.
func (g *Gate) backlogSize(ctx context.Context) (int, bool) {
	userspace, err := g.cfg.Switch.IsUserspace(ctx)
	if err != nil || userspace {
		return 0, false
	}
	text, err := os.ReadFile(g.backlogFile)
	if err != nil {
		return 0, false
	}
	size, err := strconv.Atoi(strings.TrimSpace(string(text)))
	return size, err == nil
}

// Backlog returns a warning if net.core.netdev_max_backlog is known to be too small for the node's ports on a VLAN or
// overlay, including those of ADDs in progress. Otherwise it returns nil.
func (g *Gate) Backlog(ctx context.Context, on state.Segment) *evidence.SmallBacklog {
	return g.backlogWarningFor(ctx, func(inventory vswitch.Inventory, ports map[segment]int) int {
		return ports[segmentOf(inventory, on)]
	})
}

// backlogWarningOfFullestSegment is Backlog for the segment with the most ports.
func (g *Gate) backlogWarningOfFullestSegment(ctx context.Context) *evidence.SmallBacklog {
	return g.backlogWarningFor(ctx, func(_ vswitch.Inventory, ports map[segment]int) int {
		most := 0
		for _, count := range ports {
			most = max(most, count)
		}
		return most
	})
}

// backlogWarningFor is like Backlog, but choose selects the number of ports from the counts of all segments.
func (g *Gate) backlogWarningFor(ctx context.Context, choose func(vswitch.Inventory, map[segment]int) int) *evidence.SmallBacklog {
	size, ok := g.backlogSize(ctx)
	if !ok {
		return nil
	}
	inventory, err := g.cfg.Switch.Inventory(ctx)
	if err != nil {
		return nil
	}
	ports := portsPerSegment(g.currentNetworks(inventory))
	return backlogWarning(choose(inventory, ports), size)
}

// WatchBacklog logs a warning when net.core.netdev_max_backlog is too small, until ctx ends. It covers the nodes that
// get no new pod, and so no Event. It repeats the warning only when the sysctl or the recommended value has changed.
func (g *Gate) WatchBacklog(ctx context.Context) error {
	var logged *evidence.SmallBacklog
	for {
		small := g.backlogWarningOfFullestSegment(ctx)
		if small != nil && (logged == nil || logged.Value != small.Value || logged.Recommended != small.Recommended) {
			g.cfg.Log.Warn("pods may miss broadcasts; raise the node's sysctl "+evidence.BacklogSysctl,
				"value", small.Value, "recommended", small.Recommended, "ports", small.Ports)
		}
		logged = small
		if err := backoff.Sleep(ctx, backlogInterval); err != nil {
			return err
		}
	}
}

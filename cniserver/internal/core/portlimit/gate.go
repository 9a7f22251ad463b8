// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ErrFull reports that an ADD is rejected because the node has reached its port limit.
var ErrFull = errors.New("the node has no room for another port")

// Config is what a Gate needs.
type Config struct {
	// MaxPorts is the configured port limit. OVNRunDir and OVSDB locate ovn-controller's control socket. See
	// cniserver.Config.
	MaxPorts         int
	OVNRunDir, OVSDB string
	Switch           *vswitch.Switch
	Attachments      *state.Store
	Log              *slog.Logger
}

// Gate admits ADDs while there is room for their ports. It is safe for concurrent use.
type Gate struct {
	cfg         Config
	limit       atomic.Pointer[portLimit]
	version     atomic.Value  // of ovn-controller, as a string
	versionRead chan struct{} // closed after the first attempt to read OVN's version
	// backlogFile is the path of the sysctl net.core.netdev_max_backlog.
	backlogFile string

	mu       sync.Mutex
	reserved map[string]reservation // by attachment key
}

// reservation is the port of an ADD that is under way.
type reservation struct {
	network, port string
	on            state.Segment
}

// New returns a Gate. The caller must call Run.
func New(cfg Config) *Gate {
	g := &Gate{cfg: cfg, versionRead: make(chan struct{}), reserved: map[string]reservation{}, backlogFile: "/proc/sys/net/core/netdev_max_backlog"}
	g.limit.Store(new(limitFor(cfg.MaxPorts, "")))
	return g
}

// Reserve counts an attachment's port toward the node's port limit until Release. warning is a message for the pod's
// owner, or empty.
func (g *Gate) Reserve(ctx context.Context, a state.Attachment) (warning string, err error) {
	warning, err = g.reserve(ctx, a)
	if warning == "" {
		return "", err
	}
	// After a start of the daemon, waiting for OVN's version is worthwhile only if there are enough ports for a
	// warning.
	g.Release(a)
	select {
	case <-g.versionRead:
		return g.reserve(ctx, a)
	case <-ctx.Done():
		return "", fmt.Errorf("wait for ovn-controller's version: %w", ctx.Err())
	}
}

func (g *Gate) reserve(ctx context.Context, a state.Attachment) (warning string, err error) {
	inventory, err := g.cfg.Switch.Inventory(ctx)
	if err != nil {
		return "", err
	}
	r := reservation{network: a.Network, port: podnet.PortName(a.NADKey, a.Namespace, a.Pod), on: a.Segment()}
	g.mu.Lock()
	defer g.mu.Unlock()
	segments := g.segmentsByNetwork()
	segments[r.network] = r.on
	warning, err = g.limit.Load().admitPort(g.networks(inventory, segments), r.network, r.port)
	if err == nil {
		g.reserved[a.Key()] = r
	}
	return warning, err
}

// Release ends a reservation. By then the port is in Open vSwitch, or its ADD has failed.
func (g *Gate) Release(a state.Attachment) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.reserved, a.Key())
}

// segmentsByNetwork returns the segment of each of the daemon's networks, which Open vSwitch's database doesn't record. The
// caller holds mu.
func (g *Gate) segmentsByNetwork() map[string]state.Segment {
	segments := map[string]state.Segment{}
	for _, a := range g.cfg.Attachments.All() {
		segments[a.Network] = a.Segment()
	}
	for _, r := range g.reserved {
		segments[r.network] = r.on
	}
	return segments
}

// networks returns the networks of segments, with their plugged and reserved ports. The caller holds mu.
func (g *Gate) networks(inventory vswitch.Inventory, segments map[string]state.Segment) map[string]network {
	networks := map[string]network{}
	uplinks := inventory.Uplinks()
	routers := inventory.GatewayRouters()
	for name, on := range segments {
		s := segmentOf(inventory, on)
		networks[name] = network{segment: s, label: on.Label(), ports: map[string]bool{}, uplinks: uplinks[s.bridge], routers: routers[s.bridge]}
	}
	for name, port := range inventory.LogicalPorts() {
		if n, ok := networks[name]; ok {
			n.ports[port] = true
		}
	}
	for _, r := range g.reserved {
		networks[r.network].ports[r.port] = true
	}
	return networks
}

func segmentOf(inventory vswitch.Inventory, on state.Segment) segment {
	if on.IsRouted() {
		return segment{overlay: on.String()}
	}
	return segment{bridge: inventory.Bridge(on.PhysicalNetwork), vlan: on.VLAN}
}

func (g *Gate) currentNetworks(inventory vswitch.Inventory) map[string]network {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.networks(inventory, g.segmentsByNetwork())
}

// Usage returns how close a VLAN or overlay is to the node's port limit, or nil if Open vSwitch doesn't answer.
func (g *Gate) Usage(ctx context.Context, on state.Segment) *evidence.PortUsage {
	return g.UsageOfAll(ctx, map[state.Segment]bool{on: true})[on]
}

// UsageOfAll is Usage for a set of segments.
func (g *Gate) UsageOfAll(ctx context.Context, segments map[state.Segment]bool) map[state.Segment]*evidence.PortUsage {
	inventory, err := g.cfg.Switch.Inventory(ctx)
	if err != nil {
		return nil
	}
	l := g.limit.Load()
	networks := g.currentNetworks(inventory)
	counts := l.broadcastCosts(networks)
	ports := portsPerSegment(networks)
	backlog, isBacklogKnown := g.backlogSize(ctx)
	all := map[state.Segment]*evidence.PortUsage{}
	for on := range segments {
		key := segmentOf(inventory, on)
		all[on] = &evidence.PortUsage{Count: counts[key], Limit: l.ports, Enforced: l.enforced, Origin: l.origin}
		if isBacklogKnown {
			all[on].Backlog = backlogWarning(ports[key], backlog)
		}
	}
	return all
}

// Tenants can choose networks and VLANs, so neither is used as a metric label.
var (
	portsDesc = prometheus.NewDesc("ovn_dhcp_ipam_node_segment_ports",
		"OVN ports that count toward the node's limit per VLAN, on the fullest VLAN of each physical network.", []string{"physical_network"}, nil)
	limitDesc = prometheus.NewDesc("ovn_dhcp_ipam_node_segment_port_limit",
		"How many OVN ports the node can have on one VLAN. With enforced=false, the node warns at the limit, but still starts new pods.", []string{"enforced"}, nil)
)

// collectTimeout is how long a scrape waits for a session with Open vSwitch.
const collectTimeout = 200 * time.Millisecond

// Describe implements prometheus.Collector.
func (g *Gate) Describe(to chan<- *prometheus.Desc) {
	to <- portsDesc
	to <- limitDesc
}

// Collect implements prometheus.Collector.
func (g *Gate) Collect(to chan<- prometheus.Metric) {
	l := g.limit.Load()
	if l.ports > 0 {
		to <- prometheus.MustNewConstMetric(limitDesc, prometheus.GaugeValue, float64(l.ports), strconv.FormatBool(l.enforced))
	}
	ctx, cancel := context.WithTimeout(context.Background(), collectTimeout)
	defer cancel()
	inventory, err := g.cfg.Switch.Inventory(ctx)
	if err != nil {
		return // another metric shows that Open vSwitch doesn't answer
	}
	networks := g.currentNetworks(inventory)
	counts := l.broadcastCosts(networks)
	fullest := map[string]int{}
	for _, n := range networks {
		fullest[n.label] = max(fullest[n.label], counts[n.segment])
	}
	for physicalNetwork, count := range fullest {
		to <- prometheus.MustNewConstMetric(portsDesc, prometheus.GaugeValue, float64(count), physicalNetwork)
	}
}

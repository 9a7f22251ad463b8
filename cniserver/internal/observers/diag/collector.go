// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package diag

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

const (
	// answerTimeout is the time limit for answering one request of the trace command.
	answerTimeout = 10 * time.Second
	// sessionTimeout is how long Open vSwitch and its database may take to answer.
	sessionTimeout = time.Second
	// gatewayTimeout is how long the next hop may take to answer the pod. After one second without an answer,
	// dhcp.Reach finds out whether the next hop answers other addresses. If the node's frame rate is capped, the
	// request may first have to wait for its turn.
	gatewayTimeout = 4 * time.Second
	// relayListenTime is how long a gateway node listens to OVN's relay. A waiting ADD repeats its request within that time.
	relayListenTime = 5 * time.Second
)

// Collector gathers the information that the trace command requests from a node.
type Collector struct {
	node         string
	unprivileged error
	// plugin is the path at which the container runtime finds the plugin, or empty if that isn't known.
	plugin         string
	recent         *RecentAdds
	attachments    *state.Store
	vswitch        *vswitch.Switch
	leases         *leases.Manager
	surveyor       *networkProber
	ports          *portlimit.Gate
	filters        *filter.Filters
	drops          *drops.Monitor
	hidesDrops     bool
	site           *reachability.Monitor
	prober         *probe.Prober
	unleased       func(state.Segment) int
	ignoringServer func(state.Segment) netip.Addr
	check          func(context.Context, state.Attachment) *evidence.Check
}

// Config is what a Collector needs.
type Config struct {
	Node, ClusterID string
	// Unprivileged says which capabilities the daemon lacks, or nil if there is none.
	Unprivileged error
	// PluginDir is the container runtime's directory of CNI plugins, and PluginType the name of the plugin's file in
	// it.
	PluginDir, PluginType string
	Recent                *RecentAdds
	Attachments           *state.Store
	Switch                *vswitch.Switch
	Links                 links.Opener
	Leases                *leases.Manager
	Ports                 *portlimit.Gate
	Filters               *filter.Filters
	Drops                 *drops.Monitor
	Site                  *reachability.Monitor
	Prober                *probe.Prober
	// HidesDrops leaves dropped frames out of the answers, except the findings of audit mode.
	HidesDrops bool
	// Unleased returns evidence.NodeNetwork.Unleased.
	Unleased func(state.Segment) int
	// IgnoringServer returns the DHCP server that has lately answered others, but not an ADD, or the zero Addr.
	IgnoringServer func(state.Segment) netip.Addr
	// Check runs a CNI CHECK.
	Check func(context.Context, state.Attachment) *evidence.Check
}

// NewCollector returns a Collector for one node.
func NewCollector(cfg Config) *Collector {
	e := &Collector{
		node:           cfg.Node,
		unprivileged:   cfg.Unprivileged,
		recent:         cfg.Recent,
		attachments:    cfg.Attachments,
		vswitch:        cfg.Switch,
		leases:         cfg.Leases,
		ports:          cfg.Ports,
		filters:        cfg.Filters,
		drops:          cfg.Drops,
		hidesDrops:     cfg.HidesDrops,
		site:           cfg.Site,
		prober:         cfg.Prober,
		unleased:       cfg.Unleased,
		ignoringServer: cfg.IgnoringServer,
		check:          cfg.Check,
		surveyor:       &networkProber{clusterID: cfg.ClusterID, links: cfg.Links, node: cfg.Node},
	}
	if cfg.PluginDir != "" {
		e.plugin = filepath.Join(cfg.PluginDir, cfg.PluginType)
	}
	return e
}

// Answer returns all that the node knows about an attachment, and tests whether its gateway and DHCP servers can be
// reached.
func (c *Collector) Answer(ctx context.Context, q evidence.Question) (n evidence.Node) {
	if q.Audit != nil {
		return evidence.Node{Name: c.node, Audit: c.describeAudited(ctx, *q.Audit)}
	}
	if q.Relay != nil {
		ctx, cancel := context.WithTimeout(ctx, relayListenTime)
		defer cancel()
		uplink := state.Segment{PhysicalNetwork: q.PhysicalNetwork, VLAN: q.VLAN}
		return evidence.Node{Name: c.node, Relayed: c.prober.OverhearRelay(ctx, uplink, q.Relay.Clients)}
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	n = evidence.Node{Name: c.node, Unprivileged: errorText(c.unprivileged), PluginError: c.pluginLookupError(), Add: c.recent.lastAdd(ctx, q)}
	n.OVNVersion = c.ports.OVNVersion()
	a, attached := c.findAttachment(q)
	n.Attached = attached
	n.VF = a.DHCPPath().String()
	atAdd := a.UplinkAtAdd()
	n.PhysicalNetwork, n.VLAN, n.Topology = atAdd.PhysicalNetwork, atAdd.VLAN, a.Topology
	n.FollowsEdit = atAdd != a.Uplink() && a.Segment() == segmentOf(q, a)
	if a.Segment() == segmentOf(q, a) {
		n.MovedFrom = a.MovedFrom
	}
	if attached && !c.hidesDrops {
		n.Drops = c.drops.Trace(ctx, a)
		n.DropsUnsettled = c.drops.IsUnsettled(a)
		n.SamplingError = errorText(c.drops.SamplingFailure(a))
	}
	if attached {
		n.WouldDrop = c.drops.TraceFindings(a)
	}
	connecting, cancel := context.WithTimeout(ctx, sessionTimeout)
	defer cancel()
	err := c.vswitch.Ping(connecting)
	if err != nil {
		n.VSwitchError = err.Error()
		return n
	}
	if q.Network != nil {
		c.checkNetwork(ctx, q, &n)
		return n
	}
	var all panics.Group
	defer all.Wait() // the goroutines set fields of n
	if attached {
		_ = c.filters.Apply(a.Key()) // rules that were just flushed must not pass for intact; Failure has the result
		n.FilterError = errorText(c.filters.Failure(a.Key()))
		n.Unpoliced = isUnpoliced(a.HostIfName)
		all.Go(func() { n.Bottleneck = c.bottleneckOf(ctx, a) })
		all.Go(func() { n.UserspaceOVSVersion, _ = c.vswitch.UserspaceVersion(connecting) }) // It only adds a note to a finding.
		n.Lease = c.leaseOf(a)
		n.RenewalError = errorText(c.leases.RenewalError(a))
		n.StationsUnseen = a.MaxStations() < a.Static.Privileges().Stations
		all.Go(func() { n.OtherHolder = c.findOtherHolder(ctx, a) })
		all.Go(func() { c.checkDroppedAddresses(ctx, a, &n) })
		all.Go(func() { n.Check = c.check(ctx, a) })
	}
	if attached && q.Packet && !a.Segment().IsRouted() {
		all.Go(func() { n.NodePorts = c.nodePorts(ctx, a) })
	}
	if lease, ok := c.leases.Get(a); attached && ok {
		n.Address = lease.Addr
		n.LacksSubnetRoute = podif.LacksSubnetRoute(a, lease.Addr)
		n.LacksSiteRoute = podif.LacksSiteRoute(a, lease.Addr)
		// Don't send probes from a guest's address: the guest would receive the replies, and mistake them for replies
		// to its own requests.
		packet := q.Packet && lease.Addr.IsValid()
		if !a.IsVM() && q.Packet {
			all.Go(func() {
				n.Gateway = c.probeGateway(ctx, a, lease)
				if packet && n.Gateway != nil && n.Gateway.Error == "" {
					n.Echo = pingNextHop(ctx, a, lease, n.Gateway.From[0])
				}
			})
		}
		if !a.IsVM() && packet && q.ExpectsServer() && !a.Segment().IsRouted() { // OVN relays no broadcast from a leased address
			all.Go(func() { n.Inform = sendInform(ctx, a, lease) })
		}
	}
	here := segmentOf(q, a)
	if !attached && here != (state.Segment{}) {
		all.Go(func() { n.Holders = c.checkRequestedAddresses(ctx, q, here) })
	}
	if here != (state.Segment{}) {
		request := reachability.Request{On: here, Key: a.Key()}
		if q.Overlay != nil {
			request.Peer = q.Overlay.NextHop
		}
		all.Go(func() { c.examineSite(ctx, request, &n) })
	}
	switch {
	case here.IsRouted():
		n.Ports = c.ports.Usage(ctx, here)
		n.Servers = c.surveyor.dhcpServersOn(ctx, here)
	case here.PhysicalNetwork != "":
		c.probeVLAN(ctx, here, q.ExpectsServer(), &n)
	default:
		return n
	}
	if n.MappingError != "" || len(n.Servers.Servers) > 0 || n.Servers.Error != "" {
		return n
	}
	if !here.IsRouted() && q.ExpectsServer() {
		all.Go(func() { n.LeaseHolder = c.findHoldersServer(ctx, here) })
		n.Elsewhere = c.surveyor.dhcpServersOnOtherVLANs(ctx, here, c.attachments.All())
	}
	return n
}

// AnswerOnlyAudit is Answer for the questions of the command audit. It says nothing to any other.
func (c *Collector) AnswerOnlyAudit(ctx context.Context, q evidence.Question) evidence.Node {
	if q.Audit == nil {
		return evidence.Node{}
	}
	return c.Answer(ctx, q)
}

// segmentOf returns the VLAN or overlay that a request of the trace command names, or else the attachment's. The
// question takes precedence because it reflects the NAD, and the controller applies changes of the NAD to running pods.
func segmentOf(q evidence.Question, a state.Attachment) state.Segment {
	switch {
	case q.Overlay != nil:
		return q.Overlay.Segment()
	case q.PhysicalNetwork != "":
		return state.Segment{PhysicalNetwork: q.PhysicalNetwork, VLAN: q.VLAN}
	}
	return a.Segment()
}

// probeVLAN sets the fields of n that are about a VLAN of a physical network.
func (c *Collector) probeVLAN(ctx context.Context, here state.Segment, expectsServer bool, n *evidence.Node) {
	var err error
	n.Bridge, err = c.vswitch.PhysicalBridge(ctx, here.PhysicalNetwork)
	if err != nil {
		n.MappingError = err.Error()
		return
	}
	n.Ports = c.ports.Usage(ctx, here)
	if !expectsServer {
		return
	}
	n.Servers = c.surveyor.dhcpServersOn(ctx, here)
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// findAttachment returns the newest attachment that a request of the trace command is about, if its ADD has succeeded.
func (c *Collector) findAttachment(q evidence.Question) (found state.Attachment, ok bool) {
	for _, a := range c.attachments.All() {
		if a.State == state.Live && a.Namespace == q.Namespace && a.Pod == q.Pod && a.NADKey == q.NADKey && (!ok || a.Replaces(found)) {
			found, ok = a, true
		}
	}
	return found, ok
}

// pluginLookupError returns why the container runtime doesn't find the plugin, as far as the daemon can see.
func (c *Collector) pluginLookupError() string {
	if c.plugin == "" {
		return ""
	}
	if _, err := os.Stat(filepath.Dir(c.plugin)); err != nil {
		return "" // the daemon's container doesn't have the host's directory
	}
	_, err := os.Stat(c.plugin)
	return errorText(err)
}

// probeGateway resolves the next hop from the pod's interface and address. It returns nil if no next hop is known, or
// if a pod in audit mode doesn't have the address there.
func (c *Collector) probeGateway(ctx context.Context, a state.Attachment, lease dhcp.Lease) *evidence.Reply {
	netns, err := podif.OpenNetns(a.Netns)
	if err != nil {
		return unsent(err)
	}
	defer netns.Close()
	lease, err = netns.ReachabilityTarget(a, lease)
	if err != nil {
		return unsent(err)
	}
	if !lease.Gateway.IsValid() && !lease.Addr.Contains(lease.Server) || a.IsGranted(lease.NextHop()) {
		return nil
	}
	if probe.NeedsConfirmation(a) && c.prober.ConfirmPairing(a.WithFrameBudget(ctx), a, lease.Addr) != nil {
		return nil
	}
	link, err := dhcp.OpenLink(a.Netns, a.IfName)
	if err != nil {
		return unsent(err)
	}
	ctx, cancel := context.WithTimeout(a.WithFrameBudget(ctx), gatewayTimeout)
	defer cancel()
	hop, mac, err := probe.AwaitNextHop(ctx, link, lease)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%s answers other hosts, but not the pod's address", hop)
	}
	err = errors.Join(err, link.Close())
	if err != nil {
		return &evidence.Reply{Error: err.Error(), Unsent: unsentCauseInPod(err)}
	}
	return &evidence.Reply{From: []netip.Addr{hop}, MAC: mac.String()}
}

// leaseOf returns what the node knows about an attachment's lease, or nil if there is none.
func (c *Collector) leaseOf(a state.Attachment) *evidence.Lease {
	lease, ok := c.leases.Get(a)
	if a.UsesObservedGuestAddress() {
		lease = a.Watched.State.Lease
	}
	if !ok || !lease.Addr.IsValid() {
		return nil
	}
	out := &evidence.Lease{Stored: !a.OnStoredLease.IsZero() && !lease.Acquired.After(a.OnStoredLease)}
	if !a.IsVM() || a.OVNAnswersGuest() && !a.AwaitsMigration() {
		out.Expires = c.leases.WallClock(lease.Expires)
		out.Renews = c.leases.WallClock(lease.Renew)
	}
	return out
}

// bottleneckOf returns the device that is too small for an attachment's packets, or nil if none is known to be.
func (c *Collector) bottleneckOf(ctx context.Context, a state.Attachment) *evidence.Bottleneck {
	mtu := a.MTU
	if lease, _ := c.leases.Get(a); lease.MTU > 0 {
		mtu = min(mtu, lease.MTU)
	}
	device, overhead, err := c.vswitch.WayOut(ctx, a.Segment())
	if err != nil || device.Down || device.MTU == 0 || mtu+overhead <= device.MTU {
		return nil
	}
	return &evidence.Bottleneck{Device: evidence.Device(device), Overhead: overhead, MTU: mtu}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guestlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaserules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Tracker tracks the addresses of the guests of virtual machines. It updates the pod's
// annotation and Open vSwitch from what is seen at their ports.
type Tracker struct {
	ports       *guestPorts
	prober      *probe.Prober
	attachments *state.Store
	pods        *podapi.Writer
	links       links.Opener
	vswitch     Switch
	releaser    *leases.Releaser
	keeper      *dhcp.Keeper
	ipv6        *ipv6.Guests
	leases      *leases.Manager
	sync        portsync.Func
	macChecker  *leases.MACChecker
	resumeLease func(key string)
	log         *slog.Logger
}

// Switch is the part of vswitch.Switch that a Tracker uses.
type Switch interface {
	FlushLearnedMACs(state.Segment)
	FlushConnections(context.Context, state.Attachment) error
}

// Config is what a Tracker needs.
type Config struct {
	Attachments *state.Store
	Pods        *podapi.Writer
	Links       links.Opener
	Prober      *probe.Prober
	Switch      Switch
	// Keeper holds the DHCPv4 leases.
	Keeper     *dhcp.Keeper
	Leases     *leases.Manager
	Releaser   *leases.Releaser
	IPv6       *ipv6.Guests
	Sync       portsync.Func
	MACChecker *leases.MACChecker
	// ResumeLease makes the Keeper take over the lease of a guest that has migrated here. It must not block.
	ResumeLease func(key string)
	// RestartPort has Resume called for an attachment after a pause, because the work on its port has panicked. It must not block.
	RestartPort func(key string)
	Log         *slog.Logger
}

// NewTracker returns a Tracker that watches no port yet.
func NewTracker(cfg Config) *Tracker {
	g := &Tracker{
		prober:      cfg.Prober,
		links:       cfg.Links,
		attachments: cfg.Attachments,
		pods:        cfg.Pods,
		vswitch:     cfg.Switch,
		releaser:    cfg.Releaser,
		keeper:      cfg.Keeper,
		ipv6:        cfg.IPv6,
		leases:      cfg.Leases,
		sync:        cfg.Sync,
		macChecker:  cfg.MACChecker,
		resumeLease: cfg.ResumeLease,
		log:         cfg.Log,
	}
	g.ports = newGuestPorts(g, cfg.Links, cfg.Attachments, cfg.Keeper.Now, cfg.IPv6.Observe, cfg.Log)
	g.ports.leaseOf = cfg.Leases.Get
	g.ports.askGuest = g.prober.AskGuest
	g.ports.servers = cfg.Leases.Servers
	g.ports.servers.AddOwner(g.ports)
	g.ports.restart = cfg.RestartPort
	return g
}

// Run listens at the ports and acts on what it sees, until ctx ends.
func (g *Tracker) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return g.ports.watcher.Run(ctx) })
	group.Go(func() error { return g.ports.run(ctx) })
	return group.Wait()
}

// Track begins to watch the port of a guest. Until now the ADD's own DHCP client has used the port on behalf of the
// guest. A guest that will migrate here is tracked after its arrival.
func (g *Tracker) Track(ctx context.Context, a *state.Add) error {
	if !a.IsVM() || !a.WatchesPort() {
		return g.Resume(a.Attachment)
	}
	port, events := guestlease.FirstState(g.keeper.Now(), a)
	for _, e := range events {
		g.recordEvent(ctx, a.Attachment, "", e)
	}
	a.Watched = &state.GuestPort{
		State: port, HadLease: a.Former.IsValid(),
		Awaited: a.Guest.Migrating, SourcePod: a.Guest.SourcePod, SourceNADKey: a.Guest.SourceNADKey,
	}
	p := g.newWatchedPort(a.Attachment)
	if a.HasProvisionalLease() {
		p.provisional = a.Lease.Addr.Addr()
	}
	return g.ports.add(p, wireOf(a.Attachment))
}

// newWatchedPort returns the port of a guest whose addresses the node follows.
func (g *Tracker) newWatchedPort(a state.Attachment) *guestPort {
	now := g.keeper.Now()
	p := newGuestPort(now, a, *a.Watched)
	p.adoption = newPortAdoption(now, a, func() netip.Addr { return g.answeredAddr(a.Key()) })
	return p
}

// Forget stops watching an attachment's port.
func (g *Tracker) Forget(ctx context.Context, a state.Attachment) error {
	var last watcher.State
	g.ports.update(a.Key(), func(p *guestPort, _ time.Time) {
		if !p.awaited {
			last = p.state
		}
	})
	g.ports.stopWatching(a.Key())
	g.repeatRelease(ctx, a, last)
	return nil
}

// Resume watches an attachment's port, and goes on with all work that its record shows to be unfinished.
func (g *Tracker) Resume(a state.Attachment) error {
	now := g.keeper.Now()
	switch {
	case a.Watched != nil:
		p := g.newWatchedPort(a)
		p.noteGap(now)
		return g.ports.add(p, wireOf(a))
	case a.SourceVM != "" && !a.HasVF():
		// The node doesn't follow this guest, but watches for its arrival. KubeVirt can mark the pod more than a minute late.
		return g.ports.add(newGuestPort(now, a, state.GuestPort{Awaited: true}), wireOf(a))
	}
	return nil
}

// addUnfollowed adds the port of a guest whose addresses the node doesn't follow. Nothing is stored in the attachment's record.
func (g *Tracker) addUnfollowed(a state.Attachment, w state.GuestPort) error {
	w.State = guestlease.WithoutAddressLearning(w.State)
	return g.ports.add(newGuestPort(g.keeper.Now(), a, w), nil)
}

// wireOf returns an attachment's port for the watcher.
func wireOf(a state.Attachment) *watcher.Port {
	return &watcher.Port{
		Key: a.Key(), Interface: a.HostIfName, MAC: a.HardwareAddr(), FurtherMACs: a.VirtualMACs(),
		IPv6: a.IPv6 != nil, HearsClients: a.MaxStations() > 0, ReportsUnicast: true,
		IgnoresOtherClients: a.HasRole(podnet.RoleDHCPServer) || a.HasRole(podnet.RoleDHCPRelay),
	}
}

// ResumeAll resumes watching the ports that the daemon watched before its restart.
func (g *Tracker) ResumeAll() {
	for key, a := range g.attachments.All() {
		if a.State != state.Live {
			continue
		}
		g.ports.contain("guest", key, func() {
			if err := g.Resume(a); err != nil {
				g.log.Warn("can't watch a guest's port; changes of the guest's address won't be noticed", "pod", a.Namespace+"/"+a.Pod, "key", key, "err", err)
			}
		})
	}
}

// OnPodUpdate passes changes of a pod's object to the ports of its guest: that the pod has started, that the guest has
// migrated there, and which addresses the controller has learned or granted. The arrival is recorded either by KubeVirt or by this
// node's daemon. Learned addresses are used only on networks where guests may choose their addresses.
func (g *Tracker) OnPodUpdate(pod *corev1.Pod) {
	if podnet.VMName(pod) == "" {
		return
	}
	networks, _ := g.pods.Annotation().Networks(pod) // unreadable networks count as none
	arrived := podnet.LauncherOf(pod, networks).Arrived
	absent := g.pods.GuestAbsent(pod)
	annotation := g.pods.Annotation().Value(pod)
	otherUses := leaserules.OtherUses(annotation)
	audits := audit.Read(annotation)
	recorded := entryproblem.Node.Read(annotation)
	for _, a := range g.attachments.OfPod(pod) {
		e, _, _ := networks.Entry(a.NADKey) // an unreadable entry has no address
		g.ports.update(a.Key(), func(p *guestPort, now time.Time) {
			p.otherUse = otherUses[a.NADKey]
			p.isAudited = audits[a.NADKey].IsActive()
			if arrived {
				p.markGuestArrived()
			}
			if !absent {
				p.onGuestPresent(now)
			}
			p.onEntry(now, e)
			problems := g.byKeepersClock(recorded[a.NADKey].Problems)
			p.onRecordedProblems(now, problems)
			g.ports.inheritOutages(p, a.Segment(), g.keeper.FromWallClock(pod.CreationTimestamp.Time), problems)
		})
		g.forgetAdoptedIPv6(a, e.Adoption)
	}
}

// byKeepersClock returns a copy of an entry's problems, in which the times can be compared with those of leases.
func (g *Tracker) byKeepersClock(problems []entryproblem.Problem) []entryproblem.Problem {
	problems = slices.Clone(problems)
	for i := range problems {
		problems[i].DHCP.Granted = g.keeper.FromWallClock(problems[i].DHCP.Granted)
		problems[i].DHCP.Since = g.keeper.FromWallClock(problems[i].DHCP.Since)
	}
	return problems
}

// RereadPod makes up for the updates that an attachment has missed. It reads the pod until its annotation is unchanged, so
// that an older version can't have the last word over one from the watch.
func (g *Tracker) RereadPod(ctx context.Context, a state.Attachment) error {
	for applied := ""; ; {
		pod, err := g.pods.PodOf(ctx, a)
		if err != nil || pod == nil || g.pods.Annotation().Value(pod) == applied {
			return err
		}
		g.OnPodUpdate(pod)
		applied = g.pods.Annotation().Value(pod)
	}
}

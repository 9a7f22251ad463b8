// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leasewatch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/static"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/auditing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/capturing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// createComponents reads the records of attachments, leases and devices borrowed from vfio-pci, and creates the
// server's components, each after those that it depends on.
func (s *Server) createComponents() (err error) {
	cfg := s.cfg
	s.frames, err = framebudget.New(cfg.MaxFrameRate, cfg.Metrics)
	if err != nil {
		return err
	}
	s.attachments, err = state.Open(filepath.Join(cfg.StateDir, "attachments"), cfg.Log)
	if err != nil {
		return err
	}
	s.handoffs, err = vfio.New(vfio.Config{
		Sysfs: cfg.Sysfs, Proc: cfg.Proc, Dir: filepath.Join(cfg.StateDir, "handoffs"), Metrics: cfg.Metrics, Log: cfg.Log,
		Netlink: isolatingNetlink{log: cfg.Log},
	})
	if err != nil {
		return err
	}
	pods := podapi.NewReader(cfg.Pods, cfg.AnnotationKey, cfg.ClusterID)
	if missing := pods.MissingOptionalInterfaces(); len(missing) > 0 {
		cfg.Log.Info("the source of pods lacks optional interfaces; using fallbacks", "missing", missing)
	}
	opener := links.Kernel(s.vswitch)
	prober := probe.New(opener)
	releaser := leases.NewReleaser(s.attachments, pods, opener, prober)
	if err := s.openLeaseKeepers(releaser); err != nil {
		return err
	}

	s.pods = podapi.NewWriter(pods, s.attachments, s.keeper.WallClock, s.metrics.events, cfg.Log)
	s.bugs = newPanicReporter(s.attachments, s.pods)
	s.attachments.Panics = panics.NewCatcher(cfg.Log)
	s.attachments.Panics.OnPanic = s.bugs.onPanic
	if err := s.attachments.Panics.Register(cfg.Metrics); err != nil {
		return err
	}
	s.reconciler = reconcile.New(s.attachments, cfg.Log)
	s.pods.PaceEvents(s.reconciler)
	devices := podif.NewDevices(s.handoffs, s.attachments, pods, cfg.Representors, cfg.Log)
	s.interfaces = podif.NewInterfaces(devices, s.vswitch)
	leaseOf := func(a state.Attachment) (dhcp.Lease, bool) { return s.leases.Get(a) } // the lease manager needs the syncer
	nodes := auditing.NewNodes()
	ports := state.Ports{Records: s.attachments, LeaseOf: leaseOf, HasKeeper: s.keeper.Holds, NodesOf: nodes.Of}
	s.filters = filter.New(ports, devices, cfg.Log)
	s.syncer = &portsync.Syncer{
		Ports: ports, Filters: s.filters, Switch: s.vswitch, Interfaces: s.interfaces, Pods: s.pods, Reconciler: s.reconciler, Log: cfg.Log,
		HasLeaseNews: s.keeper.HasUnreportedChange,
	}
	s.updater = leases.NewUpdater(s.keeper, s.attachments, s.pods, s.syncer, cfg.NodeName)
	s.leases = leases.NewManager(leases.Config{
		Keeper: s.keeper, Keeper6: s.keeper6, Attachments: s.attachments, Pods: s.pods, Sync: s.syncer.Sync,
		Switch: s.vswitch, Interfaces: s.interfaces, Handoffs: s.handoffs, Prober: prober, Probe: cfg.Probe, NoTests: cfg.NoSiteProbes, Log: cfg.Log,
		OnUnanswered: s.recordWaitingAdd,
		LastOffer:    func(on state.Segment) time.Time { return s.site.LastOffer(on) },
		OnSlowOffer:  func(on state.Segment) { s.site.Doubt(on) },
		SiteOf: func(a state.Attachment) (sitereport.Verdict, entryproblem.Problem) {
			r, _ := s.site.ResultOf(a) // Until the first measurement, the verdict is unknown.
			if r.Verdict == sitereport.Reachable && s.site.MayBeOutdated(a) {
				return sitereport.Unknown, r.Problem
			}
			return r.Verdict, r.Problem
		},
	})
	s.static = &static.Steps{Attachments: s.attachments, Pods: pods, Interfaces: s.interfaces, Prober: prober, Timeout: cfg.InstallTimeout}
	s.macChecker = leases.NewMACChecker(pods, opener, prober, s.leases, cfg.NodeName)
	s.ipv6 = ipv6.NewTracker(s.attachments, s.pods, s.vswitch, s.leases, s.keeper6, s.syncer.Sync, s.reconciler, cfg.Log)
	s.guests = guest.NewTracker(guest.Config{
		ResumeLease: func(key string) { s.reconciler.Start(checkMigratedLease, key) },
		RestartPort: func(key string) { s.reconciler.Schedule(checkGuestPort, key, guestRestartDelay) },
		Attachments: s.attachments, Pods: s.pods, Links: opener, Prober: prober, Switch: s.vswitch, Keeper: s.keeper,
		Leases: s.leases, Releaser: releaser, IPv6: s.ipv6.Guests(), Sync: s.syncer.Sync, MACChecker: s.macChecker, Log: cfg.Log,
	})
	s.ports = portlimit.New(portlimit.Config{
		MaxPorts: cfg.MaxPorts, OVNRunDir: cfg.OVNRunDir, OVSDB: cfg.OVSDB, Switch: s.vswitch, Attachments: s.attachments, Log: cfg.Log,
	})
	s.removals = &removalBarrier{
		ovnVersion: s.ports.OVNVersion, removals: s.vswitch.Removals, ping: s.ports.PingOVNController,
		timeout: cfg.InstallTimeout / 4, turn: semaphore.NewWeighted(1),
	}
	s.drops = drops.NewMonitor(drops.Config{
		Attachments: s.attachments, Lease: s.leases.Get, OVNVersion: s.ports.OVNVersion, Guests: s.guests, Event: s.pods.EventAboutMAC, Log: cfg.Log,
		Reconciler: s.reconciler, Sample: sampler.Run, TakeFiltered: s.filters.TakeDrops, CountInbound: s.vswitch.DroppedForOtherAddresses,
		ClusterNetwork: podif.ClusterNetwork,
	})
	s.announcer = announce.New(s.attachments, opener, prober, s.reconciler, s.syncer.ExpectedEntry)
	s.auditor = auditing.New(auditing.Config{
		Attachments: s.attachments, Pods: s.pods, Filters: s.filters, Drops: s.drops, Nodes: nodes, FollowNodes: cfg.FollowNodes, Reconciler: s.reconciler, Log: cfg.Log,
		Links: opener, Prober: prober, FlushBridge: s.vswitch.FlushLearnedMACs, RepeatAnnouncements: s.announcer.Repeat,
		CheckpointFile: filepath.Join(cfg.StateDir, "audit-checkpoints"),
	})
	s.site = reachability.New(reachability.Config{
		Node: cfg.NodeName, ClusterID: cfg.ClusterID, OnlyOnRequest: cfg.NoSiteProbes, Ports: ports, Links: opener, Prober: prober, Pods: s.pods,
		IsSound: s.isSound, Announce: s.announcer.Repeat, LacksRouteVia: podif.LacksRouteVia, NodeEvent: cfg.NodeEvent, Log: cfg.Log,
		AskRelay: func(ctx context.Context, on state.Segment) outcome.Result { return s.evidence.AskRelay(ctx, on) },
		Changed:  func(key string) { s.reconciler.Schedule(checkProblems, key, 0) },
	})
	s.evidence = diag.NewCollector(diag.Config{
		Node: cfg.NodeName, ClusterID: cfg.ClusterID, Unprivileged: checkPrivilege(s.missing),
		PluginDir: cfg.PluginDir, PluginType: cfg.PluginType, Ports: s.ports, Filters: s.filters, Drops: s.drops,
		Unleased: s.countUnleased, IgnoringServer: s.ignoringServer,
		Recent: s.recent, Attachments: s.attachments, Switch: s.vswitch, Leases: s.leases, Check: s.checkForTrace, Site: s.site, Prober: prober,
	})
	s.captures = capturing.New(capturing.Config{
		Node: cfg.NodeName, Attachments: s.attachments, LeaseOf: leaseOf, Uplinks: s.vswitch.UplinkMembers, Log: cfg.Log,
	})

	s.ovn = &ovnWaiter{
		vswitch: s.vswitch, pods: pods, leases: s.leases, attachments: s.attachments, timeout: cfg.InstallTimeout, log: cfg.Log,
		polls: state.Pacer{AtOnce: pollsAtOnce, LongestTurn: longestPollTurn}, isNodeBusy: s.adds.isBusy, announcer: s.announcer,
	}
	s.offerer = s.newOfferer(prober)
	s.leaseWatch = s.newLeaseWatch()
	s.monitor = &attachmentMonitor{attachments: s.attachments, pods: s.pods, syncer: s.syncer, inspect: s.inspect, leases: s.leaseProblems, measured: s.site.ResultOf, recorded: map[podEntry]findings{}}
	s.starts = starts.NewTracker(pods.GetPod)
	s.retries = &backgroundRetrier{
		attachments: s.attachments, postponed: s.postponed, leases: s.leases, interfaces: s.interfaces, reconciler: s.reconciler, log: cfg.Log,
		recordRecoverer: &recordRecoverer{attachments: s.attachments, vswitch: s.vswitch, interfaces: s.interfaces, guests: s.guests, reconciler: s.reconciler, log: cfg.Log},
		undo:            func(ctx context.Context, a state.Attachment) error { return s.undo(ctx, a, s.steps(nil)) },
		remove:          s.detachWithLockHeld,
	}
	s.preparer = &addPreparer{cfg: cfg, missing: s.missing, attachments: s.attachments, pods: s.pods, devices: devices, vswitch: s.vswitch, macChecker: s.macChecker, ports: s.ports}
	s.comparer = &attachmentChecker{leases: s.leases, interfaces: s.interfaces, vswitch: s.vswitch, pods: s.pods, syncer: s.syncer, log: cfg.Log}
	s.reconciler.Register(s.checks()...)
	s.reconciler.WatchRecords()
	return nil
}

func (s *Server) newLeaseWatch() *leasewatch.Inspector {
	return leasewatch.New(leasewatch.Config{
		Keeper: s.keeper, Keeper6: s.keeper6, Guests: s.guests.DHCPClients, Leases: s.leases,
		Reconciler: s.reconciler, Changed: func(key string) { s.reconciler.Schedule(checkProblems, key, 0) },
	})
}

// keeperConfig configures the keeper of IPv4 leases. The components that handle a keeper's callbacks need the keeper
// themselves, so the callbacks reach them through s. No callback is called before Run.
func (s *Server) keeperConfig(releaser *leases.Releaser) dhcp.KeeperConfig {
	return dhcp.KeeperConfig{
		Dir: filepath.Join(s.cfg.StateDir, "leases"),
		OnChange: func(ctx context.Context, key string, old, now dhcp.Lease) error {
			return s.updater.OnChange(ctx, key, old, now)
		},
		OnLost: func(ctx context.Context, key string, lease dhcp.Lease) error {
			return s.updater.OnLost(ctx, key, lease)
		},
		OnGone: func(ctx context.Context, key string, _ dhcp.Lease) {
			s.retries.onInterfaceGone(ctx, key)
		},
		OnUnwritten: func(ctx context.Context, key string, lease dhcp.Lease, err error) {
			s.updater.OnLeaseNotRecorded(ctx, key, lease, err)
		},
		CheckGuest: func(ctx context.Context, key string, lease dhcp.Lease, renew func(context.Context) error) dhcp.Verdict {
			return s.guests.CheckAnswered(ctx, key, lease, renew)
		},
		KeyContext: func(ctx context.Context, key string) context.Context {
			a, _ := s.attachments.Get(key) // leases without a record share one limit on their frame rate
			return s.leases.Servers.Observe(probe.ForDHCPClient(ctx, a), a.Segment())
		},
		Successors:       releaser.Successors,
		SendRelease:      releaser.SendRelease,
		NeedsSendRelease: releaser.NeedsBridge,
		Speak:            releaser.WithBridgeLink,
		Metrics:          prometheus.WrapRegistererWith(prometheus.Labels{"family": "IPv4"}, s.cfg.Metrics),
		Log:              s.cfg.Log,

		LongestRenewalWait: leasewatch.LongestRenewalWait,
	}
}

// openLeaseKeepers reads the leases of both families.
func (s *Server) openLeaseKeepers(releaser *leases.Releaser) (err error) {
	cfg := s.keeperConfig(releaser)
	s.keeper, err = dhcp.NewKeeper(cfg)
	if err != nil {
		return err
	}

	cfg.Dir = filepath.Join(s.cfg.StateDir, "leases-ipv6")
	cfg.Metrics = prometheus.WrapRegistererWith(prometheus.Labels{"family": "IPv6"}, s.cfg.Metrics)
	cfg.OnChange = func(ctx context.Context, key string, old, now dhcp.Lease) error {
		return s.ipv6.OnLeaseChange(ctx, key, old, now)
	}
	cfg.OnLost = func(ctx context.Context, key string, lease dhcp.Lease) error {
		return s.ipv6.OnLeaseChange(ctx, key, lease, dhcp.Lease{})
	}
	s.keeper6, err = dhcp.NewKeeper(cfg)
	return err
}

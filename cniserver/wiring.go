// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/attach"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnicall"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/filter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/hooks"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leasewatch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portlimit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/problems"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/static"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/vfio"
)

// openNode reads the records of attachments and of devices borrowed from vfio-pci, and creates the components that work on the
// node's kernel and Open vSwitch. None of them acts before Run.
func (s *Server) openNode() (err error) {
	cfg := s.cfg
	s.log = cfg.Log
	s.missing = addplan.MissingCapabilities()
	s.metrics = newServerMetrics()
	s.hooks = hooks.None()
	s.disabled, err = cfg.disabledObservers()
	if err != nil {
		return err
	}
	s.vswitch, err = vswitch.New(cfg.OVSDB, cfg.NodeName, cfg.PluginType, cfg.Metrics, cfg.Log)
	if err != nil {
		return err
	}
	s.dependencies, err = metrics.Dependencies(cfg.Metrics)
	if err != nil {
		return err
	}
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
	reader := podapi.NewReader(cfg.Pods, cfg.AnnotationKey, cfg.ClusterID)
	if missing := reader.MissingOptionalInterfaces(); len(missing) > 0 {
		cfg.Log.Info("the source of pods lacks optional interfaces; using fallbacks", "missing", missing)
	}
	// The leases and the observers need these components, so these functions reach them through s.
	wallClock := func(t time.Time) time.Time { return s.keeper.WallClock(t) }
	s.ports = state.Ports{
		Records:   s.attachments,
		LeaseOf:   func(a state.Attachment) (dhcp.Lease, bool) { return s.leases.Get(a) },
		HasKeeper: func(key string) bool { return s.keeper.Holds(key) },
		NodesOf:   func(a state.Attachment) *state.NodeAddresses { return s.hooks.NodeAddresses(a) },
	}
	s.pods = podapi.NewWriter(reader, s.attachments, wallClock, s.metrics.events, cfg.Log)
	s.pods.DisabledObservers = s.disabled.ForEntry()
	s.devices = podif.NewDevices(s.handoffs, s.attachments, reader, cfg.Representors, cfg.Log)
	s.interfaces = podif.NewInterfaces(s.devices, s.vswitch)
	s.filters = filter.New(s.ports, s.devices, cfg.Log)
	s.portLimit = portlimit.New(portlimit.Config{
		MaxPorts: cfg.MaxPorts, OVNRunDir: cfg.OVNRunDir, OVSDB: cfg.OVSDB, Switch: s.vswitch, Attachments: s.attachments, Log: cfg.Log,
	})
	s.bugs = newPanicReporter(s.attachments, s.pods)
	s.attachments.Panics = panics.NewCatcher(cfg.Log)
	s.attachments.Panics.OnPanic = s.bugs.onPanic
	return s.attachments.Panics.Register(cfg.Metrics)
}

// datapath is what the core needs from the node's kernel and Open vSwitch.
type datapath struct {
	links   links.Opener
	filters interface {
		portsync.Filters
		attach.Filters
	}
	vswitch interface {
		portsync.Switch
		guest.Switch
		attach.Switch
		attach.RecordCopies
	}
	interfaces interface {
		portsync.Interfaces
		static.Interfaces
		leases.Interfaces
		attach.Interfaces
		attach.InterfaceFinder
	}
	portLimit interface {
		addplan.PortLimit
		attach.PortLimit
	}
	openNetns func(cnicall.Call) (*podif.Netns, error)
	// openLink is dhcp.KeeperConfig.OpenLink.
	openLink func(netns, ifname string) (*dhcp.Link, error)
	// uptime is dhcp.KeeperConfig.Uptime.
	uptime func() time.Duration
}

func (s *Server) kernelDatapath() datapath {
	return datapath{
		links: links.Kernel(s.vswitch), filters: s.filters, vswitch: s.vswitch, interfaces: s.interfaces, portLimit: s.portLimit,
		openNetns: addplan.OpenPodNetns,
	}
}

// createCore reads the records of leases, and creates the other components of the core, each after those that it depends on.
func (s *Server) createCore(on datapath) error {
	cfg := s.cfg
	s.links = on.links
	s.prober = probe.New(s.links)
	releaser := leases.NewReleaser(cfg.NodeName, s.attachments, s.pods.Reader, s.links, s.prober)
	if err := s.openLeaseKeepers(releaser, on); err != nil {
		return err
	}
	s.reconciler = reconcile.New(s.attachments, cfg.Log)
	s.pods.PaceEvents(s.reconciler)
	s.syncer = &portsync.Syncer{
		Ports: s.ports, Filters: on.filters, Switch: on.vswitch, Interfaces: on.interfaces, Pods: s.pods, Reconciler: s.reconciler, Log: cfg.Log,
		HasLeaseNews: s.keeper.HasUnreportedChange,
	}
	s.updater = leases.NewUpdater(s.keeper, s.attachments, s.pods, s.syncer, on.interfaces, cfg.NodeName)
	s.lifetimes = &leases.Lifetimes{Keeper: s.keeper, Keeper6: s.keeper6, Attachments: s.attachments, Interfaces: on.interfaces, Reconciler: s.reconciler}
	s.leases = leases.NewManager(leases.Config{
		Keeper: s.keeper, Keeper6: s.keeper6, Attachments: s.attachments, Pods: s.pods, Sync: s.syncer.SyncEventually, Hooks: &s.hooks.Add,
		Switch: s.vswitch, Interfaces: on.interfaces, Handoffs: s.handoffs, Prober: s.prober, Probe: cfg.Probe, NoTests: s.disabled.Has(observer.SiteProbes),
		PlainHostNames: cfg.PlainHostNames, Log: cfg.Log,
	})
	s.declines = new(conflicts.History)
	waits, err := conflicts.OpenWaits(filepath.Join(cfg.StateDir, "waits"), cfg.Log)
	if err != nil {
		return err
	}
	s.static = &static.Steps{Attachments: s.attachments, Pods: s.pods.Reader, Interfaces: on.interfaces, Prober: s.prober, Timeout: cfg.InstallTimeout}
	macChecker := leases.NewMACChecker(s.pods.Reader, s.links, s.prober, s.leases, cfg.NodeName)
	s.ipv6 = ipv6.NewTracker(s.attachments, s.pods, s.vswitch, s.leases, s.keeper6, s.syncer.Sync, s.reconciler, cfg.Log)
	s.ipv6.LoadPrefixes(filepath.Join(cfg.StateDir, "ipv6-prefixes.json"))
	s.guests = guest.NewTracker(guest.Config{
		ResumeLease: func(key string) { s.attacher.TakeOverLeaseSoon(key) },
		RestartPort: func(key string) { s.attacher.RestartGuestPortSoon(key) },
		Attachments: s.attachments, Pods: s.pods, Links: s.links, Prober: s.prober, Switch: on.vswitch, Keeper: s.keeper,
		Leases: s.leases, Releaser: releaser, IPv6: s.ipv6.Guests(), Sync: s.syncer.Sync, MACChecker: macChecker, Log: cfg.Log,
	})
	s.announcer = announce.New(s.attachments, s.links, s.prober, s.reconciler, s.syncer.ExpectedEntry)
	s.leaseWatch = leasewatch.New(leasewatch.Config{
		Keeper: s.keeper, Keeper6: s.keeper6, Guests: s.guests.DHCPClients, Leases: s.leases, Reconciler: s.reconciler,
		Changed: func(key string) { s.problems.InspectSoon(key) },
	})
	s.problems = problems.NewMonitor(problems.Config{
		Attachments: s.attachments, Pods: s.pods, Syncer: s.syncer, Reconciler: s.reconciler, Hooks: &s.hooks.Entry,
		CheckGuestAttached: s.links.CheckGuestAttached, FilterFailure: on.filters.Failure,
		LeaseProblems: s.leaseWatch.Problems, Declines: s.declines, WallClock: s.keeper.WallClock,
	})
	returns, err := addplan.OpenReturns(filepath.Join(cfg.StateDir, "returns"), cfg.Log)
	if err != nil {
		return err
	}
	preparer := &addplan.Preparer{
		Node: cfg.NodeName, PluginType: cfg.PluginType, ExternalDHCP: cfg.ExternalDHCP, Learn: cfg.Learn, Proc: cfg.Proc, PlainHostNames: cfg.PlainHostNames,
		AllowBorrowingManagedVFs: cfg.AllowBorrowingManagedVFs, Allotted: cfg.Allotted, GetNAD: cfg.GetNAD,
		MissingCapabilities: s.missing, Attachments: s.attachments, Pods: s.pods, Devices: s.devices, Switch: on.vswitch,
		Access:     &addplan.Access{Shared: cfg.SharedNetworks, SharedWithTrunks: cfg.TrunkNamespaces, Returns: returns},
		MACChecker: macChecker, Ports: on.portLimit, OpenNetns: on.openNetns, Log: cfg.Log,
	}
	s.attacher = attach.New(attach.Config{
		PluginType: cfg.PluginType, AddTimeout: cfg.AddTimeout, InstallTimeout: cfg.InstallTimeout, Postponed: wire.PostponedAt(cfg.Socket),
		Preparer: preparer, Attachments: s.attachments, Pods: s.pods, Interfaces: on.interfaces, Filters: on.filters, Switch: on.vswitch,
		Ports: on.portLimit, Syncer: s.syncer, Leases: s.leases, Declines: s.declines, Waits: waits, MACChecker: macChecker, Static: s.static,
		Guests: s.guests, IPv6: s.ipv6, Announcer: s.announcer, Links: s.links, FollowNodes: cfg.FollowNodes, Reconciler: s.reconciler, InterfaceFinder: on.interfaces, RecordCopies: on.vswitch,
		OnConfirmation: s.problems.InspectSoon, Hooks: &s.hooks.Add, StepTimes: s.metrics.steps, Log: cfg.Log,
	})
	return nil
}

// checks returns what the node does for an attachment after its ADD. Each check says when it becomes due.
func (s *Server) checks() []reconcile.Check {
	return slices.Concat(
		s.syncer.Checks(), s.attacher.Checks(), s.announcer.Checks(), s.ipv6.Checks(),
		[]reconcile.Check{s.problems.Check(), s.leaseWatch.Check(), s.lifetimes.Check(), s.networkStatusCheck(), s.portUpgradeCheck()},
		s.hooks.Checks,
	)
}

// register gives the checks of the core and the observers to the reconciler, and their metrics to Prometheus.
func (s *Server) register() error {
	s.reconciler.Register(s.checks()...)
	s.reconciler.WatchRecords()
	return s.registerMetrics(s.cfg.Metrics)
}

// openLeaseKeepers reads the leases of both families.
func (s *Server) openLeaseKeepers(releaser *leases.Releaser, on datapath) (err error) {
	cfg := s.keeperConfig(releaser)
	cfg.Uptime = on.uptime
	cfg.OpenLink = on.openLink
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
		SetLifetime: func(key string, lease dhcp.Lease, now time.Time) error {
			return s.lifetimes.Set(key, lease, now)
		},
		OnGone: func(ctx context.Context, key string, _ dhcp.Lease) {
			s.attacher.OnInterfaceGone(ctx, key)
		},
		OnUnwritten: func(ctx context.Context, key string, lease dhcp.Lease, err error) {
			s.updater.OnLeaseNotRecorded(ctx, key, lease, err)
		},
		CheckGuest: func(ctx context.Context, key string, lease dhcp.Lease, renew func(context.Context) error) dhcp.Verdict {
			return s.guests.CheckAnswered(ctx, key, lease, renew)
		},
		IsInUse: func(ctx context.Context, key string, lease dhcp.Lease) (bool, error) {
			return s.attacher.IsLaterLeaseInUse(ctx, key, lease)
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

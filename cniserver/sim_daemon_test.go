// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/announce"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/ipv6"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/leases"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/static"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/vswitch"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/guest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// startDaemon is Server.Run for the components that need neither the kernel nor Open vSwitch. It goes on from the state directory.
func (s *simulation) startDaemon() {
	d := s.newDaemon()
	d.reconciler.Register(d.syncer.Checks()...)
	d.reconciler.Register(d.announcer.Checks()...)
	d.reconciler.Register(d.leaseWatch.Check(), d.site.Check(), d.site.SurveyCheck(), checkOf(s.t, d, checkProblems), checkOf(s.t, d, checkRejectedLease))
	takeOver := checkOf(s.t, d, checkMigratedLease)
	takeOver.Run = reconcile.Once(d.leases.Resume) // The daemon would first look for the interface.
	d.reconciler.Register(takeOver)
	d.reconciler.WatchRecords()
	d.guests.ResumeAll()
	followPods := func(ctx context.Context) error { return s.api.FollowPods(ctx, s.nodeName, d.onPodUpdate) }
	ctx := framebudget.NewContext(s.t.Context(), d.frames)
	s.daemon = d
	s.stopDaemon = s.inBackground(ctx, d.keeper.Run, d.guests.Run, d.retries.run, d.reconciler.Run, d.site.Run, followPods)
}

// newDaemon connects these components as Server.createComponents does. It takes every interface to be sound.
func (s *simulation) newDaemon() *Server {
	records, err := state.Open(filepath.Join(s.stateDir, "attachments"), s.log)
	s.must(err)
	d := &Server{attacher: &attacher{attachments: records, log: s.log}, reconciler: reconcile.New(records, s.log)}
	d.frames, err = framebudget.New(s.frameCap, nil)
	s.must(err)
	opener := s.node.Links()
	pods := podapi.NewReader(s.api, podnet.Annotation, "cluster")
	prober := probe.New(opener)
	releaser := leases.NewReleaser(records, pods, opener, prober)
	d.cfg.StateDir = s.stateDir
	d.cfg.Log = s.log
	keeping := d.keeperConfig(releaser)
	keeping.Metrics = nil
	keeping.Uptime = func() time.Duration { return time.Since(s.booted) }
	d.keeper, err = dhcp.NewKeeper(keeping)
	s.must(err)
	d.pods = podapi.NewWriter(pods, records, d.keeper.WallClock, newServerMetrics().events, s.log)
	d.pods.PaceEvents(d.reconciler)
	syncPort := func(ctx context.Context, key string, news portsync.News) (podnet.Entry, error) {
		return d.syncer.Sync(ctx, key, news)
	}
	d.leases = leases.NewManager(leases.Config{
		Sync: syncPort, Keeper: d.keeper, Attachments: records, Pods: d.pods, Prober: prober, Interfaces: podif.NewInterfaces(nil, nil), Log: s.log,
	})
	d.static = &static.Steps{Attachments: records, Pods: pods, Interfaces: simInterfaces{opener}, Prober: prober}
	d.ovn = &ovnWaiter{pods: pods, leases: d.leases, attachments: records, log: s.log}
	ports := state.Ports{Records: records, LeaseOf: d.leases.Get, HasKeeper: d.keeper.Holds}
	d.syncer = &portsync.Syncer{Ports: ports, Filters: s.datapath, Switch: s.datapath, Interfaces: s.datapath, Pods: d.pods, Reconciler: d.reconciler, Log: s.log}
	d.syncer.HasLeaseNews = d.keeper.HasUnreportedChange
	d.updater = leases.NewUpdater(d.keeper, records, d.pods, d.syncer, s.nodeName)
	d.guests = guest.NewTracker(guest.Config{
		ResumeLease: func(key string) { d.reconciler.Start(checkMigratedLease, key) },
		Attachments: records, Pods: d.pods, Links: opener, Prober: prober, Switch: s.datapath, Keeper: d.keeper, Leases: d.leases, Releaser: releaser,
		Sync: d.syncer.Sync, MACChecker: leases.NewMACChecker(pods, opener, prober, d.leases, s.nodeName), Log: s.log,
		IPv6: ipv6.NewTracker(records, d.pods, nil, d.leases, nil, d.syncer.Sync, d.reconciler, s.log).Guests(),
	})
	d.announcer = announce.New(records, opener, prober, d.reconciler, d.syncer.ExpectedEntry)
	d.site = reachability.New(reachability.Config{
		Node: s.nodeName, Ports: ports, Links: opener, Prober: prober, Pods: d.pods, Log: s.log,
		IsSound: func(_ context.Context, a state.Attachment) outcome.Result {
			isReplaced := slices.ContainsFunc(s.api.Versions(a.Pod), func(pod *corev1.Pod) bool { return pod.UID != a.UID })
			return outcome.Of(!isReplaced)
		},
		AskRelay: s.surveyServers,
		Announce: d.announcer.Repeat,
		Changed:  func(key string) { d.reconciler.Schedule(checkProblems, key, 0) },
	})
	d.leaseWatch = d.newLeaseWatch()
	d.monitor = &attachmentMonitor{
		attachments: records, pods: d.pods, syncer: d.syncer, leases: d.leaseProblems, measured: d.site.ResultOf, recorded: map[podEntry]findings{},
		inspect: func(_ context.Context, a state.Attachment) []entryproblem.Problem {
			return inspectPlug(a, opener.CheckGuestAttached)
		},
	}
	d.retries = &backgroundRetrier{
		postponed: wire.PostponedAt(filepath.Join(s.stateDir, "socket")), reconciler: d.reconciler, log: s.log,
		recordRecoverer: &recordRecoverer{attachments: records, vswitch: s.datapath},
	}
	return d
}

// simInterfaces gives the steps of an ADD their link.
type simInterfaces struct{ links.Opener }

func (i simInterfaces) WithLink(_ context.Context, a *state.Add, do func(*dhcp.Link) error) error {
	link, _, err := i.AsWorkload(a.Attachment, rawlink.Options{})
	if err != nil {
		return err
	}
	defer link.Close()
	return do((*dhcp.Link)(link))
}

// simDatapath takes the place of nftables and Open vSwitch. It only knows whose rules and ports are lost, by the attachment's key.
type simDatapath struct{ lostRules, lostPorts sync.Map }

func (d *simDatapath) NeedsRepair(a state.Attachment) bool {
	_, isLost := d.lostRules.Load(a.Key())
	return isLost
}

func (d *simDatapath) Apply(key string) error {
	d.lostRules.Delete(key)
	return nil
}

func (d *simDatapath) hasPort(a state.Attachment) bool {
	_, isLost := d.lostPorts.Load(a.Key())
	return !isLost
}

func (d *simDatapath) SyncPort(_ context.Context, a state.Attachment, want func() (vswitch.WantedPort, bool)) error {
	if d.hasPort(a) {
		return nil
	}
	if wanted, _ := want(); !wanted.MayRestore {
		return vswitch.ErrPortLost
	}
	d.lostPorts.Delete(a.Key())
	return nil
}

func (*simDatapath) Failure(string) error                                     { return nil }
func (*simDatapath) TakeFailure(string) error                                 { return nil }
func (*simDatapath) IsPlugged(state.Attachment) bool                          { return true }
func (*simDatapath) FlushLearnedMACs(state.Segment)                           {}
func (*simDatapath) FlushConnections(context.Context, state.Attachment) error { return nil }

func (*simDatapath) RecoverRecords(context.Context, *state.Store, func(state.Attachment) error) error {
	return nil
}

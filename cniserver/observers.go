// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"context"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/addplan"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/auditing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/capturing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/diag"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/findings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/inspection"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/reachability"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/scheduling"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/starts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/metrics/bynetwork"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// This file lists the observers, and says where each takes part in the daemon's work. It is the only one of the core that imports
// them or the diagnosis, as test/imports checks.
//
// An observer that is turned off sets no hooks, unless a function below says why some work remains.

// observers holds the observers' components. Some use the results of others.
type observers struct {
	drops     *drops.Monitor
	site      *reachability.Monitor
	inspector *inspection.Inspector
	starts    *starts.Reporter
	findings  *findings.Lister
	evidence  *diag.Collector
}

// observedDatapath is what the observers' background work needs from the node's kernel and Open vSwitch, besides the core's links.
type observedDatapath struct {
	interfaces inspection.Datapath
	drops      drops.Datapath
	// learnMACs is auditing.Config.LearnMACs, and lacksRouteVia is reachability.Config.LacksRouteVia.
	learnMACs     func(context.Context, string, sampler.MACTable, func(sampler.MACTable)) error
	lacksRouteVia func(state.Attachment, netip.Addr) bool
}

func (s *Server) observedKernel() observedDatapath {
	return observedDatapath{
		interfaces: inspection.Kernel(s.vswitch),
		drops: drops.Datapath{
			Sample: sampler.Run, TakeFiltered: s.filters.TakeDrops, CountInbound: s.vswitch.DroppedForOtherAddresses, ClusterNetwork: podif.ClusterNetwork,
		},
		learnMACs:     sampler.LearnMACs,
		lacksRouteVia: podif.LacksRouteVia,
	}
}

// createObservers creates the observers, and sets their hooks. The order is that of their problems in an entry.
func (s *Server) createObservers(on observedDatapath) *observers {
	o := new(observers)
	s.observeProblems(o, on)
	s.observeDrops(o, on)
	s.observeAudit(o, on)
	s.observeSite(o, on)
	s.observeTrace(o)
	s.observeCapture()
	s.observeScheduling(o)
	s.hooks.Add.ExplainSilence = func(vm string, add evidence.Add) string { return assess.OfAdd(vm, add).Observations[0].Text }
	return o
}

func (s *Server) isOn(name observer.Name) bool { return !s.disabled.Has(name) }

// observeProblems inspects the interfaces of running workloads, reports the ADDs that fail, and counts the findings for the alerts.
func (s *Server) observeProblems(o *observers, on observedDatapath) {
	o.inspector = &inspection.Inspector{
		Attachments: s.attachments, Pods: s.pods, Leases: s.leases, Links: s.links, Datapath: on.interfaces,
		AdoptionProblems: s.guests.AdoptionProblems, CheckAttachment: s.attacher.CheckAttachment,
	}
	o.starts = &starts.Reporter{
		Node: s.cfg.NodeName, PluginType: s.cfg.PluginType, Tracker: starts.NewTracker(s.pods.GetPod), Attachments: s.attachments, Syncer: s.syncer,
	}
	o.findings = &findings.Lister{
		Node: s.cfg.NodeName, Attachments: s.attachments, Pods: s.pods, Syncer: s.syncer, Ports: s.portLimit, Problems: s.problems,
		Starts: o.starts.Tracker, CheckDaemon: s.checkCanAttach,
	}
	h := s.hooks
	if s.isOn(observer.Problems) || s.isOn(observer.Trace) { // trace network counts the workloads that can't start.
		h.Add.Waiting = append(h.Add.Waiting, o.starts.AddWaiting)
		h.Add.Ended = o.starts.AddEnded
		h.Work = append(h.Work, o.starts.Run)
	}
	if !s.isOn(observer.Problems) {
		return
	}
	o.starts.Event = s.pods.EventWithFact
	h.Entry.Inspect = append(h.Entry.Inspect, o.inspector.Problems)
	h.Checks = append(h.Checks, o.inspector.BindingCheck())
	h.Metrics = append(h.Metrics, bynetwork.NewFindings("node", o.findings.List))
}

// observeDrops reports the frames that port security and the node's filters drop. If it is turned off, it still samples the
// ports whose frames adoption or audit mode needs.
func (s *Server) observeDrops(o *observers, on observedDatapath) {
	o.drops = drops.NewMonitor(drops.Config{
		Attachments: s.attachments, Lease: s.leases.Get, OVNVersion: s.portLimit.OVNVersion, Guests: s.guests, Event: s.pods.EventAboutMAC,
		Reconciler: s.reconciler, Datapath: on.drops, IsTurnedOff: !s.isOn(observer.Drops), Log: s.log,
	})
	h := s.hooks
	h.Checks = append(h.Checks, o.drops.Checks()...)
	h.WorkForCalls = append(h.WorkForCalls, o.drops.Run)
	if !s.isOn(observer.Drops) {
		return
	}
	h.Entry.Inspect = append(h.Entry.Inspect, o.drops.Problems)
	h.Metrics = append(h.Metrics, o.drops.FrameCounter(), o.drops.LastingDrops())
}

// observeAudit does the node's part of audit mode. If it is turned off, it only has the controller close the ports that are in that
// mode, and keeps their filters.
func (s *Server) observeAudit(o *observers, on observedDatapath) {
	nodes := auditing.NewNodes()
	auditor := auditing.New(auditing.Config{
		Attachments: s.attachments, Pods: s.pods, Filters: s.syncer.Filters, Drops: o.drops, Nodes: nodes, FollowNodes: s.cfg.FollowNodes,
		Reconciler: s.reconciler, Links: s.links, Prober: s.prober, FlushBridge: s.vswitch.FlushLearnedMACs, RepeatAnnouncements: s.announcer.Repeat,
		LearnMACs: on.learnMACs, CheckpointFile: filepath.Join(s.cfg.StateDir, "audit-checkpoints"), IsTurnedOff: !s.isOn(observer.Audit), Log: s.log,
	})
	h := s.hooks
	h.NodeAddresses = nodes.Of
	h.Add.Leaving = auditor.Forget
	h.Checks = append(h.Checks, auditor.Checks()...)
	h.WorkForCalls = append(h.WorkForCalls, auditor.Run)
}

// observeSite measures whether the physical network answers the node's workloads. If it is turned off, it still probes for
// the command trace, and tells the target of a migration that this node has no results, so that the target doesn't wait.
func (s *Server) observeSite(o *observers, on observedDatapath) {
	o.site = reachability.New(reachability.Config{
		Node: s.cfg.NodeName, ClusterID: s.cfg.ClusterID, OnlyOnRequest: !s.isOn(observer.SiteProbes),
		Ports: s.ports, Links: s.links, Prober: s.prober, Pods: s.pods,
		IsSound: o.inspector.IsSound, Announce: s.announcer.Repeat, LacksRouteVia: on.lacksRouteVia, NodeEvent: s.cfg.NodeEvent, Log: s.log,
		AskRelay:    func(ctx context.Context, on state.Segment) outcome.Result { return o.evidence.AskRelay(ctx, on) },
		FindServers: func(ctx context.Context, on state.Segment) []netip.Addr { return o.evidence.FindServers(ctx, on) },
		Changed:     s.problems.InspectSoon,
	})
	h := s.hooks
	h.Checks = append(h.Checks, o.site.SurveyCheck())
	h.Metrics = append(h.Metrics, o.site.Metrics()...)
	if !s.isOn(observer.SiteProbes) {
		return
	}
	h.Add.CheckMigration = o.site.CheckMigration
	h.Add.SlowOffer = o.site.MeasureNow
	h.Add.LastOffer = o.site.LastOffer
	h.Add.SiteOf = o.site.CurrentVerdict
	h.Add.HasAnsweredSince = o.site.HasAnsweredSince
	h.Add.SiteReport = o.site.ReportFor
	h.Add.Live = o.site.Added
	h.Entry.Measured = func(a state.Attachment) (sitereport.Report, entryproblem.Problem, bool) {
		r, ok := o.site.ResultOf(a)
		return r.Report, r.Problem, ok
	}
	h.PodUpdated = append(h.PodUpdated, o.site.OnPodUpdate)
	h.Checks = append(h.Checks, o.site.Check())
	h.Work = append(h.Work, o.site.Run)
}

// observeTrace answers the commands trace, audit and bundle. If it is turned off, it still answers audit.
func (s *Server) observeTrace(o *observers) {
	recent := new(diag.RecentAdds)
	o.evidence = diag.NewCollector(diag.Config{
		Node: s.cfg.NodeName, ClusterID: s.cfg.ClusterID, Unprivileged: addplan.CheckCapabilities(s.missing),
		PluginDir: s.cfg.PluginDir, PluginType: s.cfg.PluginType, Ports: s.portLimit, Filters: s.filters, Drops: o.drops,
		Unleased: o.findings.CountUnleased, IgnoringServer: o.starts.Tracker.IgnoringServer, Check: o.inspector.CheckForTrace,
		Recent: recent, Attachments: s.attachments, Switch: s.vswitch, Links: s.links, Leases: s.leases, Site: o.site, Prober: s.prober,
		HidesDrops: !s.isOn(observer.Drops),
	})
	h := s.hooks
	if !s.isOn(observer.Trace) {
		h.Commands.Answer = o.evidence.AnswerOnlyAudit
		return
	}
	h.Add.Queued = recent.AwaitTurn
	h.Add.Began = recent.Begin
	h.Add.StepBegan = recent.BeginStep
	h.Add.StepEnded = recent.EndStep
	h.Add.Waiting = slices.Insert(h.Add.Waiting, 0, recent.Waiting) // A trace that follows the Event must find the same facts.
	h.Commands.Answer = o.evidence.Answer
	h.Commands.Dump = o.evidence.Dump
}

// observeCapture records frames for the command capture.
func (s *Server) observeCapture() {
	if !s.isOn(observer.Capture) {
		return
	}
	captures := capturing.New(capturing.Config{
		Node: s.cfg.NodeName, Attachments: s.attachments, LeaseOf: s.leases.Get, Uplinks: s.vswitch.UplinkMembers, Log: s.log,
	})
	h := s.hooks
	h.Add.Plugged = captures.Plugged
	h.Add.Unplugging = captures.Unplugging
	h.Commands.Capture = captures.Capture
}

// observeScheduling offers the node's networks to the scheduler.
func (s *Server) observeScheduling(o *observers) {
	if s.cfg.NodeResources == nil || !s.isOn(observer.Scheduling) {
		return
	}
	started := time.Now()
	faultSince := func() time.Time {
		if s.checkCanAttach() != nil {
			return started
		}
		return scheduling.OwnFaultSince(s.dependencies.Readiness())
	}
	offerer := scheduling.New(scheduling.Config{
		Node: s.cfg.NodeName, ClusterID: s.cfg.ClusterID, PluginType: s.cfg.PluginType, NoProbes: !s.isOn(observer.SiteProbes), API: s.cfg.NodeResources,
		ClusterSize: s.pods.ClusterSize, Rooms: s.portLimit.Rooms, Prober: s.prober, Workloads: o.site, FaultSince: faultSince, Log: s.log,
	})
	s.hooks.Work = append(s.hooks.Work, offerer.Run)
}

// NodeResources is the part of the Kubernetes API through which a node offers extended resources for its networks.
type NodeResources = scheduling.API

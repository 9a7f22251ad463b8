// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package reachability

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/migrate"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Config is what a Monitor needs.
type Config struct {
	Node, ClusterID string
	// OnlyOnRequest says that the caller runs only SurveyCheck, and asks for the command trace. The Monitor then sends no probes
	// as the source of a migration either.
	OnlyOnRequest bool
	Ports         state.Ports
	Links         links.Opener
	Prober        *probe.Prober
	Pods          *podapi.Writer
	// IsSound reports whether an attachment's pod exists, and its port has no known fault. It is untested if the API fails.
	IsSound func(context.Context, state.Attachment) outcome.Result
	// Announce has an attachment's addresses announced again. It may be nil.
	Announce func(key string)
	// AskRelay reports whether a DHCP server answers the node on a segment.
	AskRelay func(context.Context, state.Segment) outcome.Result
	// FindServers returns the DHCP servers that offer the node an address when it asks in the same way.
	FindServers func(context.Context, state.Segment) []netip.Addr
	// LacksRouteVia reports whether a workload is known not to use a gateway. It may be nil.
	LacksRouteVia func(state.Attachment, netip.Addr) bool
	// Changed is called when Monitor.ResultOf has a new result for an attachment.
	Changed func(key string)
	// NodeEvent is cniserver.Config.NodeEvent.
	NodeEvent func(ctx context.Context, node, eventType, reason, message string) error
	Log       *slog.Logger
}

// Monitor measures the segments of a node.
type Monitor struct {
	cfg    Config
	prober *probe.Prober
	// added tells Run that there is a new subnet or physical network.
	added chan struct{}
	// inherited has the keys of the attachments that are older than the daemon. It never changes.
	inherited map[string]bool
	// rounds admits roundsAtOnce subnets.
	rounds *semaphore.Weighted
	// silentSources has the UIDs of the target pods whose source has recently failed to reply.
	silentSources sync.Map

	mu       sync.Mutex
	segments map[state.Segment]*segment
	servers  map[state.Segment]*serverLog
	// unwatched are the subnets that have no goroutine yet, and unheard the physical networks.
	unwatched []*subnet
	unheard   []string
	// listening has the physical networks to which the node listens. The value says that an attachment has just asked for that.
	listening map[string]bool
}

// New returns a Monitor that has measured nothing yet.
func New(cfg Config) *Monitor {
	m := &Monitor{
		cfg: cfg, prober: cfg.Prober, rounds: semaphore.NewWeighted(roundsAtOnce),
		added: make(chan struct{}, 1), segments: map[state.Segment]*segment{}, listening: map[string]bool{},
		servers: map[state.Segment]*serverLog{}, inherited: map[string]bool{},
	}
	for _, a := range cfg.Ports.Records.All() {
		m.inherited[a.Key()] = true
	}
	return m
}

func (m *Monitor) locked(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

// withMember calls change with the member of a workload, unless that is gone or has another address by now.
func (m *Monitor) withMember(s *subnet, w workload, change func(*member)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found := s.members[w.Key()]; found != nil && found.source == w.source && found.exclusive == w.exclusive {
		change(found)
	}
}

// Run measures until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-m.added:
		}
		m.locked(func() {
			for _, s := range m.unwatched {
				running.Go(func() { m.watch(ctx, s) })
			}
			for _, network := range m.unheard {
				running.Go(func() { m.listen(ctx, network) })
			}
			m.unwatched = nil
			m.unheard = nil
		})
	}
}

func (m *Monitor) wakeRun() {
	select {
	case m.added <- struct{}{}:
	default:
	}
}

// listenTo has the node listen to a physical network for at least one interval, unless that is "". The caller holds m.mu.
func (m *Monitor) listenTo(physicalNetwork string) {
	if physicalNetwork == "" {
		return
	}
	if _, ok := m.listening[physicalNetwork]; !ok {
		m.unheard = append(m.unheard, physicalNetwork)
		m.wakeRun()
	}
	m.listening[physicalNetwork] = true
}

func (m *Monitor) forgetIfUnused(s *subnet) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(s.members) > 0 {
		return false
	}
	s.segment.subnets = s.siblings()
	if len(s.segment.subnets) == 0 {
		delete(m.segments, s.on)
	}
	return true
}

func (m *Monitor) stopListeningIfUnused(physicalNetwork string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pruneServerLogs()
	if m.listening[physicalNetwork] {
		m.listening[physicalNetwork] = false
		return false
	}
	for on := range m.segments {
		if on.PhysicalNetwork == physicalNetwork {
			return false
		}
	}
	delete(m.listening, physicalNetwork)
	return true
}

// Check returns the work that keeps the members of the subnets current.
func (m *Monitor) Check() reconcile.Check {
	return reconcile.Check{
		Name: "measure reachability",
		Run: reconcile.Once(func(_ context.Context, a state.Attachment) error {
			if a.State != state.Adding {
				m.follow(a.Key())
			} else { // The node has to hear all servers that answer the ADD.
				m.locked(func() {
					m.serversOn(a.Segment())
					m.listenTo(a.Segment().PhysicalNetwork)
				})
			}
			return nil
		}),
		DueOnWrite:  func(state.Attachment) bool { return true },
		DueOnSurvey: func(a state.Attachment) bool { return a.IsLive() && !m.update(a, nil) },
		Unlocked:    true, WithoutRecord: true,
		Failure: "can't measure whether a pod reaches the physical network; will retry",
	}
}

// update calls change, unless that is nil, if an attachment is a member of a subnet. It reports whether it is.
func (m *Monitor) update(a state.Attachment, change func(*subnet, *member)) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.subnetOfMember(a.Segment(), a.Key())
	if s == nil {
		return false
	}
	if change != nil {
		change(s, s.members[a.Key()])
	}
	return true
}

// follow adds, updates, moves or removes the member of an attachment.
func (m *Monitor) follow(key string) {
	p, isLive := m.cfg.Ports.Live(key)
	isLive = isLive && !m.cfg.Ports.Records.IsReplaced(p.Attachment)
	m.mu.Lock()
	defer m.mu.Unlock()
	var old *subnet
	for on := range m.segments {
		old = cmp.Or(old, m.subnetOfMember(on, key))
	}
	if old != nil && (!isLive || old.members[key].Sequence != p.Sequence) {
		delete(old.members, key)
		old = nil
	}
	if !isLive {
		return
	}
	w := workloadOf(p)
	s := m.subnetFor(w)
	if s == nil {
		s = m.addSubnetFor(w)
	}
	if old != nil && old != s {
		s.takeOver(time.Now(), old, w)
	}
	s.put(time.Now(), s.lendNextHop(w))
}

// takeOver moves a member from another subnet. A gateway that is silent after an edit of the network or the DHCP scope is an
// outage, but the gateway of a workload's new prefix has no history.
func (s *subnet) takeOver(now time.Time, old *subnet, w workload) {
	m := old.members[w.Key()]
	delete(old.members, w.Key())
	if m.hasGateway && m.prefix == w.prefix || old.on != s.on {
		s.hasAnswered = s.hasAnswered || old.hasAnswered
	}
	s.members[w.Key()] = &member{workload: m.workload, isInherited: m.isInherited, double: m.double, defenses: m.defenses, outsideUses: m.outsideUses}
	if old.on == s.on && m.prefix == w.prefix {
		s.restoreUnansweredNeighbor(now, s.members[w.Key()], m.published.Problem.Caller)
	}
	s.offerSender(now, w)
}

// put adds or updates a member. A new address is tested, and so is a subnet that has got a better sender.
func (s *subnet) put(now time.Time, w workload) {
	m := s.members[w.Key()]
	if m == nil {
		s.members[w.Key()] = &member{workload: w, isInherited: true}
		s.offerSender(now, w)
		return
	}
	hasChanged := m.source != w.source || m.exclusive != w.exclusive
	if w.renewedByNode.Sub(m.renewedByNode) > time.Second {
		m.silence.raise(now)
		s.wakeUp()
	}
	m.workload = w
	if hasChanged {
		m.silence = suspicion{}
		m.isolation = suspicion{due: now.Add(settleTime)}
		m.conflict = suspicion{due: now.Add(settleTime)}
		s.offerSender(now, w)
	}
}

func (s *subnet) offerSender(now time.Time, w workload) {
	if w.source.IsValid() && (s.last == nil || s.last.FromNode || s.last.Reply == outcome.Passed && w.mtu > s.last.MTU) {
		s.measureSoon(now)
	}
	s.wakeUp()
}

// Added takes note of what a successful ADD has found out.
func (m *Monitor) Added(a *state.Add) {
	lacksRoute := !a.NextHopAnswered && m.lacksRoute(workload{Attachment: a.Attachment, nextHop: a.Lease.Gateway})
	m.follow(a.Key())
	m.update(a.Attachment, func(s *subnet, added *member) {
		now := time.Now()
		s.lastAdd = now
		added.isInherited = false
		added.lacksRoute = lacksRoute
		added.conflict.raise(now)
		switch {
		case s.on.IsRouted():
			s.hasAnswered = s.hasAnswered || a.Guest.SourceReachesSite
			added.isolation.raise(now)
		case !a.NextHopAnswered && a.Guest.SourceReachesSite:
			s.hasAnswered = true
			s.answersSource = true
			added.isolation.raise(now)
			s.examineSoon(now)
		case !a.NextHopAnswered:
			added.isolation.raise(now)
		case !s.hasAnswered && !hasBypassedGateway(a):
			s.hasAnswered = true
			s.measureSoon(now)
		case s.isCutOff():
			s.measureSoon(now)
		}
		s.wakeUp()
	})
}

// hasBypassedGateway reports whether an ADD has asked another host than its gateway, such as a DHCP server on the link. That host's
// answer doesn't show that the gateway exists.
func hasBypassedGateway(a *state.Add) bool {
	return a.Lease.Gateway.IsValid() && a.Lease.NextHop() != a.Lease.Gateway
}

// OnPodUpdate takes over what the previous daemon has written into a pod's entries, so that a restart forgets no outage.
func (m *Monitor) OnPodUpdate(pod *corev1.Pod) {
	for _, a := range m.cfg.Ports.Records.OfPod(pod) {
		if !m.inherited[a.Key()] {
			continue
		}
		m.follow(a.Key())
		m.update(a, func(s *subnet, old *member) {
			if old.isInherited {
				annotation := m.cfg.Pods.Annotation().Value(pod)
				problems := entryproblem.Node.Read(annotation)[a.NADKey].Problems
				for i, p := range problems {
					problems[i] = migrate.NodeProblem(p, old.peer())
				}
				s.inherit(time.Now(), old, sitereport.ReportIn(annotation, a.NADKey), problems)
			}
		})
	}
}

func (s *subnet) inherit(now time.Time, m *member, report sitereport.Report, problems []entryproblem.Problem) {
	m.isInherited = false
	if m.peer().IsValid() && hadAnswered(report, problems) {
		s.hasAnswered = true
		s.hasAnsweredItself = true
	}
	if report.PassedBefore > s.sizes.byAnyProbe {
		s.sizes = sizeHistory{byPing: report.PassedBefore, byAnyProbe: report.PassedBefore}
		s.examineSoon(now)
	}
	if m.lease.Address.IsValid() {
		s.segment.servers.inherit(now, m.lease.Address, entryproblem.Problem{})
	}
	for _, p := range problems {
		if p.SilentPeer == m.peer() && s.last == nil {
			s.silentSince = cmp.Or(s.silentSince, p.SilentSince)
		}
		switch p.Reason {
		case podevent.SiteUnreachable:
			s.wasCutOff = true
			s.restoreUnansweredNeighbor(now, m, p.Caller)
			if p.Causes == finding.Reflection.Name {
				s.reflection.due = now
			}
			m.isolation.raise(now)
		case podevent.GuestSilent:
			m.silence = suspicion{due: now, hasFailed: true, problem: p}
		case podevent.DHCPServersDiffer:
			s.segment.servers.inherit(now, p.Server, p)
		case podevent.DuplicateAddress:
			if p.Causes == finding.MACInUse.Name {
				m.outsideUses = outsideUses{count: usesOfDouble, last: now}
				continue
			}
			m.conflict = suspicion{due: now, hasFailed: true, problem: p}
		}
	}
	s.wakeUp()
}

// hadAnswered reports whether an entry shows that the workload's peer has answered an earlier daemon.
func hadAnswered(report sitereport.Report, problems []entryproblem.Problem) bool {
	for _, p := range problems {
		switch p.Reason {
		case podevent.GatewaySilent:
			return p.SilentPeer.IsValid() || !p.Advisory
		case podevent.HostSilent:
			return true
		}
	}
	return report.Verdict != sitereport.Unknown && !report.NeverAnswered
}

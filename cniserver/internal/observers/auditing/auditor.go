// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package auditing is the node's part of audit mode. It has the rules installed that a port without port security needs,
// learns the MAC addresses behind the port, and reports them in the entry together with what port security would drop.
// Package audit describes how the node agrees on the mode with the controller.
package auditing

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/links"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/portsync"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/observers/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These are the names of the Auditor's checks.
const (
	checkMode   reconcile.Name = "follow audit mode"
	checkReport reconcile.Name = "report audit"
)

// Config is what an Auditor needs.
type Config struct {
	Attachments *state.Store
	Pods        *podapi.Writer
	Links       links.Opener
	Prober      *probe.Prober
	Filters     portsync.Filters
	Drops       *drops.Monitor
	// Nodes must be those that the Filters use. If FollowNodes is nil, no port enters audit mode.
	Nodes       *Nodes
	FollowNodes FollowNodes
	// IsTurnedOff makes the Auditor ignore all grants. It then removes the report of each port in audit mode, so that the controller closes it.
	IsTurnedOff bool
	// LearnMACs is sampler.LearnMACs.
	LearnMACs func(ctx context.Context, ifname string, table sampler.MACTable, changed func(sampler.MACTable)) error
	// FlushBridge makes a segment's physical bridge forget where it has seen MAC addresses.
	FlushBridge func(state.Segment)
	// RepeatAnnouncements has an attachment's addresses announced again at the next write of its record.
	RepeatAnnouncements func(key string)
	// CheckpointFile is where the Auditor notes until when it has watched each port.
	CheckpointFile string
	// Reconciler must have the Auditor's Checks.
	Reconciler *reconcile.Reconciler
	Log        *slog.Logger
}

// Auditor follows the attachments of a node that are in audit mode, or are entering or leaving it.
type Auditor struct {
	cfg         Config
	learners    sync.WaitGroup
	checkpoints *checkpoints

	mu    sync.Mutex
	ports map[string]*port // by the attachment's key; nil after Run
}

// port is what the Auditor knows about an attachment.
type port struct {
	// entry and isAwaited are from the last update of the pod. isAwaited says that the guest still runs in another pod.
	entry     audit.State
	isAwaited bool
	// restartAt is the value of audit.RestartAnnotation.
	restartAt time.Time
	// untrackedSince is when the entry began to say that OVN doesn't track the port, or the zero Time.
	untrackedSince time.Time
	// inherited is what the node of that pod has reported, until the guest arrives. It only grows, because that node forgets a MAC
	// address as soon as the guest sends from it here.
	inherited audit.Report
	// learner is nil unless the port is in audit mode, and its workload is here.
	learner *learner
	writes  *rate.Limiter
}

// New returns an Auditor that has seen no pod yet.
func New(cfg Config) *Auditor {
	return &Auditor{cfg: cfg, ports: map[string]*port{}, checkpoints: readCheckpoints(cfg.CheckpointFile)}
}

// Checks returns the Auditor's work on single attachments.
func (u *Auditor) Checks() []reconcile.Check {
	return []reconcile.Check{
		{
			Name: checkMode, Run: reconcile.Once(u.followMode),
			DueOnUpdate: u.onPodUpdate,
			FirstRetry:  time.Second,
			Failure:     "can't change the audit mode of a port; will retry", LogOnce: true,
		},
		{
			Name: checkReport, Run: u.report,
			Unlocked:   true,
			FirstRetry: time.Second,
			Failure:    "can't write the state of audit mode into a pod's annotation; will retry", LogOnce: true,
		},
	}
}

// Run follows the nodes until ctx ends, and then stops learning.
func (u *Auditor) Run(ctx context.Context) error {
	defer u.learners.Wait()
	defer u.forgetAll()
	if u.cfg.FollowNodes == nil {
		return nil
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	u.learners.Go(func() { u.keepCheckpoints(ctx) })
	return u.cfg.Nodes.run(ctx, u.cfg.FollowNodes, func() {
		for key, a := range u.cfg.Attachments.All() {
			if a.MayLackPortSecurity() {
				u.cfg.Reconciler.Schedule(checkMode, key, 0)
			}
		}
	})
}

// onPodUpdate returns the test that calls notePod for an attachment.
func (u *Auditor) onPodUpdate(pod *corev1.Pod) func(state.Attachment) bool {
	key := u.cfg.Pods.Annotation()
	entries := audit.Read(key.Value(pod))
	isAwaited := sync.OnceValues(func() (bool, error) {
		networks, err := key.Networks(pod)
		return podnet.LauncherOf(pod, networks).Awaited(), err
	})
	return func(a state.Attachment) bool { return u.notePod(pod, a, entries[a.NADKey], isAwaited) }
}

// notePod records what a pod says about an attachment, and reports whether audit mode concerns it. A virtual function
// never gets that mode, because its frames can bypass the node's rules.
func (u *Auditor) notePod(pod *corev1.Pod, a state.Attachment, entry audit.State, readIsAwaited func() (bool, error)) bool {
	if u.cfg.IsTurnedOff {
		entry.Grant = nil
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.ports[a.Key()]
	isConcerned := p != nil || entry != audit.State{} || a.IsAudited()
	if !isConcerned || a.HasVF() || u.ports == nil || u.cfg.Attachments.IsRemoved(a.Key()) {
		return false
	}
	isAwaited, err := readIsAwaited()
	if err != nil {
		return false // the controller leaves the port as it is
	}
	if p == nil {
		p = &port{writes: rate.NewLimiter(rate.Every(writeInterval), writeBurst)}
		u.ports[a.Key()] = p
	}
	p.entry = entry
	p.noteTracking(time.Now())
	p.isAwaited = isAwaited
	p.restartAt, _ = audit.RestartTime(pod.Annotations) // The audit command reports an invalid value.
	p.inherit()
	return true
}

// inherit collects the reports of the pod from which the guest migrates, until this node has begun its own. The first or the last of
// them may come together with the news that the guest has arrived.
func (p *port) inherit() {
	hasOwnReport := p.learner != nil || p.entry.Report != nil && p.entry.Report.Watch.Paused != audit.Migration
	if p.entry.Grant == nil || !p.isAwaited && hasOwnReport {
		return
	}
	p.inherited = p.inherited.Merge(p.entry.Grant.Source)
	p.inherited.Watch.Paused = ""
	p.inherited.Watch = p.inherited.Watch.Pause(audit.Migration)
}

// update calls change with an attachment's port, and reports whether it has one.
func (u *Auditor) update(key string, change func(*port)) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	p := u.ports[key]
	if p != nil {
		change(p)
	}
	return p != nil
}

// followMode makes an attachment's record and rules follow the grant in its entry.
func (u *Auditor) followMode(_ context.Context, a state.Attachment) error {
	if !a.IsLive() {
		return nil
	}
	defer u.cfg.Reconciler.Schedule(checkReport, a.Key(), 0)
	a, err := u.followTracking(a)
	if err != nil {
		return err
	}
	isGranted := a.IsAudited() // a new daemon may not have seen the pod yet
	u.update(a.Key(), func(p *port) { isGranted = p.entry.Grant != nil })
	switch {
	case isGranted == a.IsAudited():
		return u.cfg.Filters.Apply(a.Key()) // the addresses of nodes may have changed
	case !isGranted:
		return u.setPhase(a, state.AuditGuarded)
	}
	if err := u.setPhase(a, state.AuditGuarded); err != nil {
		return err
	}
	if u.cfg.Nodes.Of(a) == nil {
		return nil // Run repeats the check for the guarded ports when it has read the nodes.
	}
	// The nodes may have been read only after setPhase wrote the rules.
	if err := cmp.Or(u.cfg.Filters.Apply(a.Key()), u.cfg.Filters.Failure(a.Key())); err != nil {
		return err
	}
	return u.setPhase(a, state.AuditActive)
}

// setPhase writes an attachment's phase into its record, and applies the rules for it.
func (u *Auditor) setPhase(a state.Attachment, phase state.AuditPhase) error {
	if a.Audit != phase {
		a.Audit = phase
		if _, err := u.cfg.Attachments.Keep(a.Key(), a); err != nil {
			return err
		}
	}
	return u.cfg.Filters.Apply(a.Key())
}

// Forget ends the work on an attachment that is being removed.
func (u *Auditor) Forget(_ context.Context, a state.Attachment) error {
	u.update(a.Key(), func(p *port) {
		p.stopLearning()
		delete(u.ports, a.Key())
	})
	return nil
}

func (u *Auditor) forgetAll() {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, p := range u.ports {
		p.stopLearning()
	}
	u.ports = nil
}

// The node steers packets between a workload's NICs only as long as OVN tracks their connections (filter/steering.go).

// untrackedDelay is how long OVN gets to follow the rows that the controller has written, before steering ends.
const untrackedDelay = 5 * time.Second

// noteTracking makes untrackedSince follow the port's entry.
func (p *port) noteTracking(now time.Time) {
	switch {
	case p.entry.Grant == nil || !p.entry.Grant.Untracked:
		p.untrackedSince = time.Time{}
	case p.untrackedSince.IsZero():
		p.untrackedSince = now
	}
}

// followTracking makes the field Untracked of an attachment's record follow its entry, and returns the record.
func (u *Auditor) followTracking(a state.Attachment) (state.Attachment, error) {
	var since time.Time
	isKnown := u.update(a.Key(), func(p *port) { since = p.untrackedSince })
	isUntracked := a.IsAudited() && !since.IsZero()
	if !isKnown || isUntracked == a.Untracked {
		return a, nil
	}
	if wait := untrackedDelay - time.Since(since); isUntracked && wait > 0 {
		u.cfg.Reconciler.Schedule(checkMode, a.Key(), wait)
		return a, nil
	}
	a.Untracked = isUntracked
	_, err := u.cfg.Attachments.Keep(a.Key(), a)
	if !isUntracked { // Neighbors may have learned a sibling's MAC address, and OVN would now drop the replies to them.
		u.cfg.RepeatAnnouncements(a.Key())
	}
	return a, err
}

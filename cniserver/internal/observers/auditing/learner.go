// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podif"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// learnerRetry is the pause before a failed learner starts again.
const learnerRetry = 5 * time.Second

// flushDelay is several times the half second in which Open vSwitch reads the counters of its cached flows.
const flushDelay = 2 * time.Second

// learner holds the further MAC addresses behind a port.
type learner struct {
	// macs and addrs are replaced, and never changed.
	macs  []string
	addrs hosts
	began time.Time
	// earlier is what was reported until that time, without the MAC addresses.
	earlier audit.Report
	// watch continues that of the earlier report.
	watch audit.Watch
	stop  context.CancelFunc
}

// startLearning gives a port a learner, unless it has one or awaits its guest. The caller holds u.mu.
func (u *Auditor) startLearning(ctx context.Context, a state.Attachment, p *port) {
	if p.learner != nil || p.isAwaited {
		return
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	earlier := cmp.Or(p.entry.Report, &audit.Report{}).Merge(p.inherited)
	l := &learner{macs: earlier.MACs, addrs: earlier.Addrs, began: time.Now(), earlier: earlier, stop: stop}
	l.watch = interrupted(earlier.Watch, u.checkpoints.get(a.Key()))
	l.earlier.MACs = nil
	l.earlier.Addrs = nil
	call := &rollCall{silent: maps.Clone(l.addrs), unannounced: slices.Clone(p.inherited.MACs)}
	u.learners.Go(func() { u.holdRollCall(ctx, a, l, call) })
	p.inherited = audit.Report{}
	p.learner = l
	u.learners.Go(func() { u.keepLearning(ctx, a, l) })
}

// interrupted returns the Watch of the previous daemon or node with the gap that has followed it.
func interrupted(w audit.Watch, checkpoint time.Time) audit.Watch {
	if !w.Since.IsZero() && w.Paused == "" {
		w = w.Continue(checkpoint)
	}
	return w.Pause(audit.DaemonDown)
}

func (p *port) stopLearning() {
	if p.learner != nil {
		p.learner.stop()
		p.learner = nil
	}
}

// keepLearning updates a learner's addresses until ctx ends.
func (u *Auditor) keepLearning(ctx context.Context, a state.Attachment, l *learner) {
	moves := make(chan struct{}, 1)
	u.learners.Go(func() { u.flushAfterMoves(ctx, a, moves) })
	doubts := newDoubts()
	u.learners.Go(func() { u.askDoubted(ctx, a, doubts) })
	changed := func(table sampler.MACTable) {
		doubts.follow(table)
		macs := table.Learned
		if hasMoved := len(macs) < len(l.macs); hasMoved && len(moves) == 0 {
			moves <- struct{}{}
		}
		departed := slices.DeleteFunc(slices.Clone(l.macs), func(mac string) bool { return slices.Contains(macs, mac) })
		u.update(a.Key(), func(*port) {
			l.macs = macs
			l.addrs = table.Addrs
		})
		u.cfg.Reconciler.Schedule(checkReport, a.Key(), 0)
		u.forgetInPod(a, departed)
	}
	isOfSibling := func(mac string) bool {
		return slices.ContainsFunc(u.cfg.Attachments.OtherInterfaces(a), func(other state.Attachment) bool { return other.MAC == mac })
	}
	isOfKubeVirt := func(mac string) bool { return a.IsVM() && !isOfSibling(mac) && podif.IsMACOfBridge(a, mac) }
	for isFirst := true; ; isFirst = false {
		table := sampler.MACTable{Own: a.HardwareAddr(), Learned: l.macs, Addrs: l.addrs, Limit: audit.MaxMACs, Ignores: isOfKubeVirt, Keeps: isOfSibling}
		err := u.cfg.Attachments.Panics.Try("sample", a.Key(), func() error { return u.cfg.LearnMACs(ctx, a.HostIfName, table, changed) })
		if backoff.Sleep(ctx, learnerRetry) != nil {
			return
		}
		if isFirst {
			u.cfg.Log.Warn("can't learn the MAC addresses behind a port in audit mode; will retry", "key", a.Key(), "err", err)
		}
	}
}

// flushAfterMoves flushes the node's physical bridge some time after a host has moved away. Open vSwitch learns from the counters
// of cached flows, so the host's last frame here can count later than its first one elsewhere. The bridge would then drop the
// frames of local pods to it.
func (u *Auditor) flushAfterMoves(ctx context.Context, a state.Attachment, moves <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-moves:
		}
		if backoff.Sleep(ctx, flushDelay) != nil {
			return
		}
		if now, ok := u.cfg.Attachments.Get(a.Key()); ok { // its network may have been edited
			u.cfg.FlushBridge(now.Segment())
		}
	}
}

// forgetInPod makes KubeVirt's bridge forget MAC addresses. It doesn't learn that they have moved away, and would keep the
// guest's frames for them in the pod.
func (u *Auditor) forgetInPod(a state.Attachment, departed []string) {
	if len(departed) == 0 || !a.IsVM() {
		return
	}
	if err := podif.ForgetLearnedMACs(a, departed); err != nil {
		u.cfg.Log.Debug("can't remove departed MAC addresses from the bridge in a VM's pod; they will expire", "key", a.Key(), "err", err)
	}
}

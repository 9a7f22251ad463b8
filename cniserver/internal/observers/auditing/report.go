// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
)

const (
	// observationTime is how long a port must be watched before the lack of findings means anything.
	observationTime = 30 * time.Second
	// undatedLifetime is how long a finding stays open that an older daemon has reported without its times.
	undatedLifetime = time.Hour
	// findingsInterval is the time between two looks at a port's findings.
	findingsInterval = 2 * time.Second
	// departureInterval is the time between two reports while the guest migrates away.
	departureInterval = 10 * time.Second
	// After writeBurst writes, a workload that keeps changing its MAC addresses causes one write in each writeInterval.
	writeBurst, writeInterval = 20, 5 * time.Second
)

// report makes the report in an attachment's entry match what the node has seen.
func (u *Auditor) report(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if !a.IsLive() {
		return reconcile.Done, nil
	}
	u.restartIfAsked(a)
	u.restoreFindings(a)
	findings := u.cfg.Drops.WouldDrop(a)
	isSampled := u.cfg.Drops.SeesAllFindings(a)
	var wanted *audit.Report
	var isDue, mayWrite bool
	u.update(a.Key(), func(p *port) {
		// The record follows the grant only when checkMode runs, which may be after this check.
		if a.IsAudited() && p.entry.Grant != nil {
			u.startLearning(ctx, a, p)
			wanted = p.wantedReport(time.Now(), findings, isSampled)
		} else {
			p.stopLearning()
		}
		isDue = p.isWorthWrite(wanted)
		mayWrite = isDue && p.takeWrite(wanted)
	})
	if wanted != nil && !isDue {
		u.checkpoints.set(a.Key(), wanted.Watch.Until)
	}
	if mayWrite {
		err = u.cfg.Pods.Annotate(ctx, a, func(old string) (string, error) { return audit.ReportField.Write(old, a.NADKey, wanted) })
	}
	isGone := errors.Is(err, state.ErrSuperseded) || apierrors.IsNotFound(err)
	if isGone || wanted == nil && !isDue {
		return reconcile.Done, nil
	}
	return findingsInterval, err
}

// isWorthWrite reports whether a report, which may be nil, says more than the entry's. That time has passed is news only to the
// target of a migration.
func (p *port) isWorthWrite(wanted *audit.Report) bool {
	written := p.entry.Report
	if wanted == nil || written == nil {
		return wanted != written
	}
	if p.entry.Grant != nil && p.entry.Grant.Departing && wanted.Watch.Until.Sub(written.Watch.Until) >= departureInterval {
		return true
	}
	undated := *wanted
	undated.Watch.Until = written.Watch.Until
	return !undated.Equal(written)
}

// restartIfAsked follows audit.RestartAnnotation.
func (u *Auditor) restartIfAsked(a state.Attachment) {
	isRestarted := false
	u.update(a.Key(), func(p *port) { isRestarted = p.restartWatch(time.Now()) })
	if isRestarted {
		u.cfg.Drops.ForgetFindings(a)
	}
}

// restartWatch forgets the past if the time for that has come, and reports whether it has.
func (p *port) restartWatch(now time.Time) bool {
	l := p.learner
	if l == nil || l.watch.Since.IsZero() || !p.restartAt.After(l.watch.Since) || p.restartAt.After(now) {
		return false
	}
	l.began = now
	l.earlier = audit.Report{}
	l.watch = audit.Watch{}
	return true
}

// takeWrite reports whether a changed report may be written now. No traffic waits for the IP addresses of hosts or the
// details of findings, so a change of these alone leaves half of the burst to new MAC addresses.
func (p *port) takeWrite(wanted *audit.Report) bool {
	if wanted.EqualButForDetails(p.entry.Report) && p.writes.Tokens() < writeBurst/2 {
		return false
	}
	return p.writes.Allow()
}

// restoreFindings hands the findings of the previous daemon or node over to package drops, as far as that takes them.
func (u *Auditor) restoreFindings(a state.Attachment) {
	var l *learner
	u.update(a.Key(), func(p *port) { l = p.learner })
	if l == nil {
		return
	}
	l.forgetEarlier(func(reason string) bool {
		f, isDated := l.earlier.Findings[reason]
		return isDated && u.cfg.Drops.RestoreFinding(a, reason, f)
	})
}

// forgetEarlier removes some of the earlier findings. It needs no lock, since only the port's checkReport uses them.
func (l *learner) forgetEarlier(isOver func(reason string) bool) {
	l.earlier.WouldDrop = slices.DeleteFunc(l.earlier.WouldDrop, isOver)
	maps.DeleteFunc(l.earlier.Findings, func(reason string, _ audit.Violation) bool { return !slices.Contains(l.earlier.WouldDrop, reason) })
}

// wantedReport returns the report of a port in audit mode. A finding of the previous daemon or node stays in it until
// package drops has taken it over.
func (p *port) wantedReport(now time.Time, findings map[string]audit.Violation, isSampled bool) *audit.Report {
	l := p.learner
	if l == nil {
		return new(p.inherited)
	}
	age := now.Sub(l.began)
	reasons := slices.Collect(maps.Keys(findings))
	l.forgetEarlier(func(reason string) bool {
		_, isDated := l.earlier.Findings[reason]
		return !isDated && (age >= undatedLifetime || slices.Contains(reasons, reason))
	})
	if isSampled {
		l.watch = l.watch.Continue(now)
	} else {
		l.watch = l.watch.Pause(audit.NotSampled)
	}
	wanted := audit.Report{MACs: l.macs, Addrs: l.addrs, WouldDrop: reasons, Findings: findings, Observed: age >= observationTime}.Merge(l.earlier)
	wanted.Observed = wanted.Observed && isSampled
	wanted.Watch = l.watch
	return &wanted
}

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

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/reconcile"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
)

const (
	// observationTime is how long a port must be watched before the lack of findings means anything.
	observationTime = 30 * time.Second
	// undatedLifetime is how long a finding stays open that an older daemon has reported without its times.
	undatedLifetime = time.Hour
	// findingsInterval is the time between two looks at a port's findings.
	findingsInterval = 2 * time.Second
	// After writeBurst writes, a workload that keeps changing its MAC addresses causes one write in each writeInterval.
	writeBurst, writeInterval = 20, 5 * time.Second
)

// report makes the report in an attachment's entry match what the node has seen.
func (u *Auditor) report(ctx context.Context, a state.Attachment) (next time.Duration, err error) {
	if !a.IsLive() {
		return reconcile.Done, nil
	}
	u.restoreFindings(a)
	findings := u.cfg.Drops.WouldDrop(a)
	isSampled := u.cfg.Drops.SamplingFailure(a) == nil
	var wanted *audit.Report
	var isDue, mayWrite bool
	u.update(a.Key(), func(p *port) {
		if a.IsAudited() {
			u.startLearning(ctx, a, p)
			wanted = p.wantedReport(time.Now(), findings, isSampled)
		} else {
			p.stopLearning()
		}
		isDue = !wanted.Equal(p.entry.Report)
		mayWrite = isDue && p.takeWrite(wanted)
	})
	if mayWrite {
		err = u.cfg.Pods.Annotate(ctx, a, func(old string) (string, error) { return audit.ReportField.Write(old, a.NADKey, wanted) })
	}
	isGone := errors.Is(err, state.ErrSuperseded) || apierrors.IsNotFound(err)
	if isGone || wanted == nil && !isDue {
		return reconcile.Done, nil
	}
	return findingsInterval, err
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
	maps.DeleteFunc(l.earlier.Findings, func(reason string, _ audit.Finding) bool { return !slices.Contains(l.earlier.WouldDrop, reason) })
}

// wantedReport returns the report of a port in audit mode. A finding of the previous daemon or node that could not be restored
// stays until it is as old as any other may be.
func (p *port) wantedReport(now time.Time, findings map[string]audit.Finding, isSampled bool) *audit.Report {
	l := p.learner
	if l == nil {
		return new(p.inherited)
	}
	age := now.Sub(l.began)
	reasons := slices.Collect(maps.Keys(findings))
	l.forgetEarlier(func(reason string) bool {
		if f, isDated := l.earlier.Findings[reason]; isDated {
			return now.Sub(f.Last) >= audit.FindingLifetime
		}
		return age >= undatedLifetime || slices.Contains(reasons, reason)
	})
	wanted := audit.Report{MACs: l.macs, Addrs: l.addrs, WouldDrop: reasons, Findings: findings, Observed: age >= observationTime}.Merge(l.earlier)
	wanted.Observed = wanted.Observed && isSampled
	return &wanted
}

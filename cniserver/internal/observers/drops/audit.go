// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// In audit mode, the frames that port security would drop are findings. They have a history of their own, from which no Event,
// problem or metric is made. Open vSwitch then counts no packets for other addresses, so a second sampler looks for these.

const (
	// pauseTime is how long a port counts as not watched after a sampler's pause, so that a flood is one gap and not many.
	pauseTime = time.Minute
	// maxFindingSamples takes the place of maxSamples, so that a finding outlasts a grant for the few samples that are shown.
	maxFindingSamples = 64
)

// passesInAudit reports whether audit mode lets the frames of a reason pass.
func passesInAudit(r dropreason.Reason) bool {
	switch r {
	case dropreason.ForeignMAC, dropreason.VirtualMAC, dropreason.UnknownStation, dropreason.ForeignMACInARP, dropreason.VirtualMACInARP, dropreason.ForeignAddress, dropreason.AddressFamily, dropreason.OtherProtocol, dropreason.Forwarded, dropreason.OtherDestination, dropreason.SiblingAddress:
		return true
	}
	return false
}

// followAuditMode begins or ends a watch's findings. The drops up to the beginning become findings. The caller holds m.mu.
func (m *Monitor) followAuditMode(ctx context.Context, a state.Attachment, w *watch) {
	if a.IsAudited() == (w.findings != nil) {
		return
	}
	if !a.IsAudited() {
		w.endAudit()
		return
	}
	w.findings = history{}
	for reason, r := range w.history {
		if !passesInAudit(reason) {
			continue
		}
		delete(w.history, reason)
		if len(r.samples) > 0 {
			w.findings[reason] = r
		}
	}
	sampling, stop := context.WithCancel(context.WithoutCancel(ctx))
	w.stopInbound = stop
	m.samplers.Go(func() {
		m.keepSampling(sampling, a, m.sampleInbound, func(w *watch) *error { return &w.inboundFailure })
	})
}

func (w *watch) endAudit() {
	if w.findings != nil {
		w.stopInbound()
		w.findings = nil
		w.inboundFailure = nil
	}
}

// historyOf returns the history to which the frames of a reason belong.
func (w *watch) historyOf(reason dropreason.Reason) history {
	if w.findings != nil && passesInAudit(reason) {
		return w.findings
	}
	return w.history
}

// sampleInbound samples the packets that an attachment gets for other addresses, until it fails or ctx ends.
func (m *Monitor) sampleInbound(ctx context.Context, a state.Attachment) error {
	wire := sampler.Port{Interface: a.HostIfName, Inbound: true, Allowed: func() sampler.Allowed { return m.portOf(m.latest(a)).allowed() }}
	wire.Paused = func() { m.notePause(a) }
	return m.cfg.Sample(ctx, wire, func(s sampler.Sample, _ bool) {
		p := m.portOf(m.latest(a))
		m.update(a, func(w *watch) {
			if w.findings != nil && !p.AwaitsMigration() && p.dropsInbound(s) {
				w.findings.addSample(time.Now(), p, dropreason.OtherDestination, s)
			}
		})
	})
}

// dropsInbound reports whether port security drops a packet on its way to the port, and a user would miss it.
func (p port) dropsInbound(s sampler.Sample) bool {
	return s.Destination.IsGlobalUnicast() && !p.allowed().Receives(s.Destination) && !s.ClaimsSource() && !p.isNoise(s)
}

// settledFindings prunes a watch's findings, and returns the reasons that can be reported.
func (w *watch) settledFindings(now time.Time, p port) []dropreason.Reason {
	h := w.findings
	h.pruneAllowed(p)
	settled := h.settled(now)
	for _, reason := range settled {
		h[reason].isFinding = true
	}
	return slices.DeleteFunc(settled, func(reason dropreason.Reason) bool {
		return reason == dropreason.OtherDestination && !h[reason].isIncomplete && len(h.reportedSamples(reason)) == 0
	})
}

// reportedSamples leaves out the packets for an address if those from it are reported, since both have the same remedy.
func (h history) reportedSamples(reason dropreason.Reason) []sampler.Sample {
	return slices.DeleteFunc(slices.Clone(h[reason].samples), func(s sampler.Sample) bool {
		return reason == dropreason.OtherDestination && h.hasSource(s.Destination, dropreason.ForeignAddress, dropreason.Forwarded, dropreason.AddressFamily)
	})
}

func (m *Monitor) notePause(a state.Attachment) {
	m.update(a, func(w *watch) { w.lastPause = time.Now() })
}

// SeesAllFindings reports whether each new sender on an attachment's port would become a finding now.
func (m *Monitor) SeesAllFindings(a state.Attachment) (sees bool) {
	m.update(a, func(w *watch) {
		sees = w.findings != nil && w.samplingFailure == nil && w.inboundFailure == nil && time.Since(w.lastPause) >= pauseTime
	})
	return sees && !a.AwaitsMigration() && !mayUseUnknownAddress(a)
}

// ForgetFindings closes all findings of an attachment.
func (m *Monitor) ForgetFindings(a state.Attachment) {
	m.update(a, func(w *watch) { clear(w.findings) })
}

// DescribeAudited returns the facts from which the audit command concludes what an attachment's findings need.
func (m *Monitor) DescribeAudited(a state.Attachment) evidence.AuditedPort {
	m.readClusterNetwork(a)
	p := m.portOf(a)
	described := evidence.AuditedPort{Pod: a.Pod, AdoptionRejections: map[netip.Addr]string{}}
	m.update(a, func(w *watch) {
		described.DropPort = m.describePort(p)
		for _, r := range w.findings {
			for from := range r.summaries {
				if from.addr.IsValid() && p.isBehindRouter(from.addr) {
					described.OffLink = append(described.OffLink, from.addr)
				}
				if why := m.adoptionRejection(p, from.addr); why != "" {
					described.AdoptionRejections[from.addr] = why
				}
			}
		}
	})
	return described
}

// TraceFindings is like Trace, but for the frames that pass only because of audit mode.
func (m *Monitor) TraceFindings(a state.Attachment) (findings []evidence.Drop) {
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		now := time.Now()
		for _, reason := range w.settledFindings(now, p) {
			if r := w.findings[reason]; r.isIncomplete && len(r.samples) == 0 {
				continue // Nothing is left to describe. The entry still has the finding.
			}
			findings = append(findings, droprules.DescribeDrop(m.dropOf(now, p, reason, w.findings[reason]), nil))
		}
	})
	return findings
}

// The functions below convert findings to and from the form that they have in an entry.

func storedTime(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// WouldDrop returns an attachment's open findings, by reason.
func (m *Monitor) WouldDrop(a state.Attachment) map[string]audit.Violation {
	p := m.portOf(a)
	found := map[string]audit.Violation{}
	m.update(a, func(w *watch) {
		h := w.findings
		reasons := w.settledFindings(time.Now(), p)
		// The reasons with few senders come first, so that a flood takes no room from them.
		slices.SortStableFunc(reasons, func(a, b dropreason.Reason) int {
			return cmp.Compare(len(h.reportedSamples(a)), len(h.reportedSamples(b)))
		})
		room := audit.MaxSamples
		for _, reason := range reasons {
			f := h.storedFinding(reason, room)
			room -= len(f.Samples)
			found[string(reason)] = f
		}
	})
	return found
}

// storedFinding returns a finding with at most room samples.
func (h history) storedFinding(reason dropreason.Reason, room int) audit.Violation {
	r := h[reason]
	samples := h.reportedSamples(reason)
	slices.SortFunc(samples, func(a, b sampler.Sample) int {
		x, y := senderOf(reason, a), senderOf(reason, b)
		return cmp.Or(r.summaries[x].First.Compare(r.summaries[y].First), x.addr.Compare(y.addr), cmp.Compare(x.mac, y.mac))
	})
	f := audit.Violation{First: storedTime(r.began), Last: storedTime(r.last), Incomplete: r.isIncomplete || len(samples) > room}
	for _, s := range samples[:min(room, len(samples))] {
		f.Samples = append(f.Samples, audit.Sample{Frame: audit.Frame(s), Activity: r.summaries[senderOf(reason, s)]})
	}
	return f
}

// RestoreFinding continues a finding of an earlier daemon or node, and reports whether it could.
func (m *Monitor) RestoreFinding(a state.Attachment, name string, f audit.Violation) (isRestored bool) {
	reason := dropreason.Reason(name)
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		if w.findings == nil || !passesInAudit(reason) {
			return
		}
		r := &record{began: f.First, last: f.Last, frames: uint64(max(1, len(f.Samples))), isFinding: true}
		for _, s := range f.Samples {
			r.keep(p, reason, sampler.Sample(s.Frame), s.Activity)
			if s.Claimed {
				r.claimed = s.Source
			}
		}
		if own := w.findings[reason]; own != nil {
			r.addNewer(p, reason, own)
		}
		r.isIncomplete = r.isIncomplete || f.Incomplete
		w.findings[reason] = r
		isRestored = true
	})
	return isRestored
}

// addNewer adds what this daemon has seen to a restored record.
func (r *record) addNewer(p port, reason dropreason.Reason, newer *record) {
	for _, s := range newer.samples {
		r.keep(p, reason, s, newer.summaries[senderOf(reason, s)])
	}
	r.frames += newer.frames
	r.last = newer.last
	r.claimed = cmp.Or(newer.claimed, r.claimed)
	r.isIncomplete = r.isIncomplete || newer.isIncomplete
}

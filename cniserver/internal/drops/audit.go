// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// In audit mode, the frames that port security would drop are findings. They have a history of their own, from which no Event,
// problem or metric is made. Open vSwitch then counts no packets for other addresses, so a second sampler looks for these.

const (
	findingsTime = audit.FindingLifetime
	// maxFindingSamples takes the place of maxSamples, so that a finding outlasts a grant for the few samples that are shown.
	maxFindingSamples = 64
)

// passesInAudit reports whether audit mode lets the frames of a reason pass.
func passesInAudit(r Reason) bool {
	switch r {
	case ForeignMAC, VirtualMAC, UnknownStation, ForeignMACInARP, VirtualMACInARP, ForeignAddress, AddressFamily, OtherProtocol, Forwarded, OtherDestination, SiblingAddress:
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
func (w *watch) historyOf(reason Reason) history {
	if w.findings != nil && passesInAudit(reason) {
		return w.findings
	}
	return w.history
}

// sampleInbound samples the packets that an attachment gets for other addresses, until it fails or ctx ends.
func (m *Monitor) sampleInbound(ctx context.Context, a state.Attachment) error {
	wire := sampler.Port{Interface: a.HostIfName, Inbound: true, Allowed: func() sampler.Allowed { return m.portOf(m.latest(a)).allowed() }}
	return m.cfg.Sample(ctx, wire, func(s sampler.Sample, _ bool) {
		p := m.portOf(m.latest(a))
		m.update(a, func(w *watch) {
			if w.findings != nil && !p.AwaitsMigration() && p.dropsInbound(s) {
				w.findings.addSample(time.Now(), p, OtherDestination, s)
			}
		})
	})
}

// dropsInbound reports whether port security drops a packet on its way to the port, and a user would miss it.
func (p port) dropsInbound(s sampler.Sample) bool {
	return s.Destination.IsGlobalUnicast() && !p.allowed().Receives(s.Destination) && !s.ClaimsSource() && !p.isNoise(s)
}

// settledFindings prunes a watch's findings, and returns the reasons that can be reported. The packets for an address are
// left out if those from it are reported, since both have the same remedy.
func (w *watch) settledFindings(now time.Time, p port) []Reason {
	h := w.findings
	h.pruneBefore(now.Add(-findingsTime), p)
	isUnanswered := func(inbound sampler.Sample) bool {
		return !h.hasSource(inbound.Destination, ForeignAddress, Forwarded, AddressFamily)
	}
	settled := h.settled(now)
	for _, reason := range settled {
		h[reason].isFinding = true
	}
	return slices.DeleteFunc(settled, func(reason Reason) bool {
		return reason == OtherDestination && !slices.ContainsFunc(h[reason].samples, isUnanswered)
	})
}

// WouldDrop returns an attachment's open findings, by reason.
func (m *Monitor) WouldDrop(a state.Attachment) map[string]audit.Finding {
	p := m.portOf(a)
	found := map[string]audit.Finding{}
	m.update(a, func(w *watch) {
		room := audit.MaxSamples
		for _, reason := range w.settledFindings(time.Now(), p) {
			r := w.findings[reason]
			f := audit.Finding{First: r.began.UTC().Truncate(time.Second), Last: r.last.UTC().Truncate(time.Second)}
			if len(r.samples) <= room {
				room -= len(r.samples)
				for _, s := range r.samples {
					f.Samples = append(f.Samples, audit.Sample(s))
				}
			}
			found[string(reason)] = f
		}
	})
	return found
}

// RestoreFinding continues a finding of an earlier daemon or node, and reports whether it could. That takes samples, its own or
// this daemon's, because only they show when a grant ends it.
func (m *Monitor) RestoreFinding(a state.Attachment, name string, f audit.Finding) (isRestored bool) {
	reason := Reason(name)
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		own := w.findings[reason]
		if w.findings == nil || !passesInAudit(reason) || len(f.Samples) == 0 && (own == nil || !own.isFinding) {
			return
		}
		w.findings[reason] = &record{began: f.First, last: f.Last, isFinding: true}
		for _, s := range f.Samples {
			w.findings.addSample(f.Last, p, reason, sampler.Sample(s))
		}
		if own != nil {
			for _, s := range own.samples {
				w.findings.addSample(own.last, p, reason, s)
			}
			w.findings[reason].last = own.last
		}
		isRestored = true
	})
	return isRestored
}

// TraceFindings is like Trace, but for the frames that pass only because of audit mode.
func (m *Monitor) TraceFindings(a state.Attachment) (findings []assess.Drop) {
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		now := time.Now()
		for _, reason := range w.settledFindings(now, p) {
			findings = append(findings, assess.DescribeDrop(m.dropOf(now, p, reason, w.findings[reason]), nil))
		}
	})
	return findings
}

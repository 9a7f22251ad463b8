// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"context"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// In audit mode, the frames that port security would drop are findings. They have a history of their own, from which no Event,
// problem or metric is made. Open vSwitch then counts no packets for other addresses, so a second sampler looks for these.

const (
	// ReadinessTime is how long a finding keeps a workload from being ready for port security. The trace command shows it for
	// findingsTime, which covers weekly jobs.
	ReadinessTime = time.Hour
	findingsTime  = 8 * 24 * time.Hour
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

// WouldDrop returns the sorted reasons for which port security would have dropped an attachment's frames lately.
func (m *Monitor) WouldDrop(a state.Attachment) (found []string) {
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		now := time.Now()
		for _, reason := range w.settledFindings(now, p) {
			if now.Sub(w.findings[reason].last) < ReadinessTime {
				found = append(found, string(reason))
			}
		}
	})
	return found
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

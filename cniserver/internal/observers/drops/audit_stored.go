// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"cmp"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

// This file converts findings to and from the form that they have in an entry.

func storedTime(t time.Time) time.Time { return t.UTC().Truncate(time.Second) }

// WouldDrop returns an attachment's open findings, by reason.
func (m *Monitor) WouldDrop(a state.Attachment) map[string]audit.Finding {
	p := m.portOf(a)
	found := map[string]audit.Finding{}
	m.update(a, func(w *watch) {
		h := w.findings
		reasons := w.settledFindings(time.Now(), p)
		// The reasons with few senders come first, so that a flood takes no room from them.
		slices.SortStableFunc(reasons, func(a, b Reason) int { return cmp.Compare(len(h.reportedSamples(a)), len(h.reportedSamples(b))) })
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
func (h history) storedFinding(reason Reason, room int) audit.Finding {
	r := h[reason]
	samples := h.reportedSamples(reason)
	slices.SortFunc(samples, func(a, b sampler.Sample) int {
		x, y := senderOf(reason, a), senderOf(reason, b)
		return cmp.Or(r.sightings[x].First.Compare(r.sightings[y].First), x.addr.Compare(y.addr), cmp.Compare(x.mac, y.mac))
	})
	f := audit.Finding{First: storedTime(r.began), Last: storedTime(r.last), Incomplete: r.isIncomplete || len(samples) > room}
	for _, s := range samples[:min(room, len(samples))] {
		f.Samples = append(f.Samples, audit.Sample{Frame: audit.Frame(s), Sighting: r.sightings[senderOf(reason, s)]})
	}
	return f
}

// RestoreFinding continues a finding of an earlier daemon or node, and reports whether it could.
func (m *Monitor) RestoreFinding(a state.Attachment, name string, f audit.Finding) (isRestored bool) {
	reason := Reason(name)
	p := m.portOf(a)
	m.update(a, func(w *watch) {
		if w.findings == nil || !passesInAudit(reason) {
			return
		}
		r := &record{began: f.First, last: f.Last, frames: uint64(max(1, len(f.Samples))), isFinding: true}
		for _, s := range f.Samples {
			r.keep(p, reason, sampler.Sample(s.Frame), s.Sighting)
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
func (r *record) addNewer(p port, reason Reason, newer *record) {
	for _, s := range newer.samples {
		r.keep(p, reason, s, newer.sightings[senderOf(reason, s)])
	}
	r.frames += newer.frames
	r.last = newer.last
	r.claimed = cmp.Or(newer.claimed, r.claimed)
	r.isIncomplete = r.isIncomplete || newer.isIncomplete
}

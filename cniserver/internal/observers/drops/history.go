// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package drops

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/droprules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/sampler"
)

const (
	// maxSamples is how many samples are kept for each reason.
	maxSamples = 4
	// settleTime is how long a sampled frame has to become allowed before it counts as dropped.
	settleTime = 5 * time.Second
	// Drops are lasting once they have gone on for lastingTime. They have ended after a pause of quietTime, which lies between
	// one and two countIntervals.
	lastingTime = 20 * time.Second
	quietTime   = 50 * time.Second
	// forgetTime is how long drops are remembered. Only drops after such a pause get another Event.
	forgetTime = time.Hour
)

// history holds what was dropped of an attachment's frames.
type history map[dropreason.Reason]*record

// record holds the drops of one reason.
type record struct {
	// frames counts them all, and exported those that the metric has.
	frames, exported uint64
	// began is the time of the first drop since the last pause, and last that of the newest.
	began, last time.Time
	// lastToPeer is the time of the newest sample that was for a particular host.
	lastToPeer time.Time
	// claimed is the last address that a sample has named as the workload's own.
	claimed netip.Addr
	// samples differ in their senders. The newest is last.
	samples []sampler.Sample
	// summaries has an item for each of the samples.
	summaries map[sender]audit.Activity
	// isIncomplete says that the sample of a sender was discarded in audit mode.
	isIncomplete bool
	hasEvent     bool
	// isFinding marks a reported finding of audit mode, which outlasts a pause with all its samples.
	isFinding bool
}

// sender holds what tells the samples of one reason apart.
type sender struct {
	mac  string
	addr netip.Addr
	vlan int
}

func senderOf(reason dropreason.Reason, s sampler.Sample) sender {
	if reason == dropreason.OtherDestination {
		return sender{addr: s.Destination}
	}
	return sender{s.SourceMAC, s.Source, s.VLAN}
}

// count adds dropped frames.
func (h history) count(now time.Time, reason dropreason.Reason, frames uint64) {
	if h[reason] == nil {
		h[reason] = &record{}
	}
	r := h[reason]
	if r.hasEnded(now) && !r.isFinding {
		r.began = now
		r.samples = nil
		r.summaries = nil
	}
	r.frames += frames
	r.last = now
}

// add adds a sampled frame, unless it passes.
func (h history) add(now time.Time, p port, s sampler.Sample) {
	reason := p.reasonFor(s)
	if reason == "" {
		return
	}
	isClaimed := h.hasSource(s.Source, dropreason.ForeignAddress)
	// The node keeps asking a guest for an address that it has claimed, and trace asks all hosts for a forwarded one. The
	// answers are not the workload's traffic. In IPv6 they go to all nodes.
	answersProbe := s.ClaimsSource() && s.Destination.IsUnspecified() || s.Protocol == sampler.Advertisement && s.Destination.IsMulticast()
	if reason == dropreason.ForeignAddress && answersProbe && (isClaimed || p.isBehindRouter(s.Source) && !p.IsOpenToAdoption()) {
		return
	}
	if reason == dropreason.Forwarded && isClaimed {
		reason = dropreason.ForeignAddress // the workload has claimed the address as its own
	}
	h.addSample(now, p, reason, s)
}

// hasSource reports whether a sample of one of the reasons is from an address.
func (h history) hasSource(addr netip.Addr, among ...dropreason.Reason) bool {
	return slices.ContainsFunc(among, func(reason dropreason.Reason) bool {
		return h[reason] != nil && slices.ContainsFunc(h[reason].samples, func(s sampler.Sample) bool { return s.Source == addr })
	})
}

func (h history) addSample(now time.Time, p port, reason dropreason.Reason, s sampler.Sample) {
	h.count(now, reason, 1)
	if s.ClaimsSource() {
		h[reason].claimed = s.Source
	}
	if p.isToPeer(s) {
		h[reason].lastToPeer = now
	}
	at := storedTime(now)
	h[reason].keep(p, reason, s, audit.Activity{First: at, Last: at, Claimed: s.ClaimsSource()})
}

// keep makes a sample the newest one. It replaces that of the same sender, or else the oldest one if there are too many.
func (r *record) keep(p port, reason dropreason.Reason, s sampler.Sample, seen audit.Activity) {
	from := senderOf(reason, s)
	if r.summaries == nil {
		r.summaries = map[sender]audit.Activity{}
	}
	r.summaries[from] = r.summaries[from].Merge(seen)
	r.samples = append(slices.DeleteFunc(r.samples, func(old sampler.Sample) bool { return senderOf(reason, old) == from }), s)
	limit := maxSamples
	if p.IsAudited() {
		limit = maxFindingSamples
	}
	for len(r.samples) > limit {
		delete(r.summaries, senderOf(reason, r.samples[0]))
		r.samples = r.samples[1:]
		r.isIncomplete = p.IsAudited() && passesInAudit(reason)
	}
}

// prune forgets old drops, and frames whose sender has become allowed.
func (h history) prune(now time.Time, p port) {
	maps.DeleteFunc(h, func(_ dropreason.Reason, r *record) bool { return now.Sub(r.last) > forgetTime })
	h.pruneAllowed(p)
}

func (h history) pruneAllowed(p port) {
	for reason, r := range h {
		p.isStrict = r.isFinding
		wasSampled := len(r.samples) > 0
		r.samples = slices.DeleteFunc(r.samples, func(s sampler.Sample) bool {
			if p.stillDrops(reason, s) {
				return false
			}
			delete(r.summaries, senderOf(reason, s))
			return true
		})
		if wasSampled && len(r.samples) == 0 && !r.isIncomplete {
			delete(h, reason)
		}
	}
}

func (p port) stillDrops(reason dropreason.Reason, s sampler.Sample) bool {
	if reason == dropreason.OtherDestination {
		return p.dropsInbound(s)
	}
	return p.reasonFor(s) != ""
}

// settled returns the reasons whose drops can be reported, in a fixed order.
func (h history) settled(now time.Time) []dropreason.Reason {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h)), func(reason dropreason.Reason) bool {
		return len(h[reason].samples) > 0 && !h[reason].isFinding && now.Sub(h[reason].began) < settleTime
	})
}

// lasting returns the reasons whose drops go on, except those that healthy workloads have too.
func (h history) lasting(now time.Time) []dropreason.Reason {
	return slices.DeleteFunc(h.settled(now), func(reason dropreason.Reason) bool {
		return !droprules.IsWorthEvent(reason, true) || !h[reason].isLasting(now)
	})
}

func (r *record) isLasting(now time.Time) bool {
	return !r.hasEnded(now) && r.last.Sub(r.began) >= lastingTime
}

func (r *record) hasEnded(now time.Time) bool { return now.Sub(r.last) > quietTime }

// newest returns the newest sample, or the zero Sample.
func (r *record) newest() sampler.Sample {
	if len(r.samples) == 0 {
		return sampler.Sample{}
	}
	return r.samples[len(r.samples)-1]
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
)

// dropCounter is a counter whose rule gets the reason as its comment.
type dropCounter struct {
	*expr.Counter
	reason dropreason.Reason
}

// countAs returns the nftables expression that counts a frame as dropped. It comes after a rule's matches, so that it costs
// other frames nothing.
func countAs(reason dropreason.Reason) []expr.Any {
	return []expr.Any{dropCounter{&expr.Counter{}, reason}}
}

// countedDrop returns a rule that counts and drops the frames for which all matches hold.
func countedDrop(reason dropreason.Reason, matches ...[]expr.Any) []expr.Any {
	return rule(expr.VerdictDrop, slices.Concat(matches...), countAs(reason))
}

// commentOf returns the user data of a rule, which is nil unless it counts drops.
func commentOf(rule []expr.Any) []byte {
	for _, e := range rule {
		if counter, ok := e.(dropCounter); ok {
			return userdata.AppendString(nil, userdata.TypeComment, string(counter.reason))
		}
	}
	return nil
}

// TakeDrops returns how many frames an attachment's rules have dropped since the last call.
func (f *Filters) TakeDrops(a state.Attachment) map[dropreason.Reason]uint64 {
	defer f.lock(a.Key())()
	in := f.installedFor(a.Key())
	if in == nil {
		return nil
	}
	grown := map[dropreason.Reason]uint64{}
	for _, e := range []*end{&in.onNode, &in.inPod} {
		if r, err := e.readChains(e.chainNames(), unknownGeneration); err == nil { // Apply reports rules that can't be read
			e.noteGrowth(grown, r)
			e.verify(r) // an older kernel deletes the chains of a device together with it, and keeps its generation
		}
	}
	in.addDrops(grown)
	taken := in.untaken
	in.untaken = map[dropreason.Reason]uint64{}
	return taken
}

func (in *installed) addDrops(grown map[dropreason.Reason]uint64) {
	for reason, frames := range grown {
		in.untaken[reason] += frames
	}
}

// noteGrowth notes by how much the counters have grown since the previous reading. A frame that OVN drops is counted by each
// chain that it passes, so only the greatest growth is kept.
func (e *end) noteGrowth(grown map[dropreason.Reason]uint64, r reading) {
	if e.counters == nil {
		e.counters = map[string]map[uint64]uint64{}
	}
	for name, rules := range r.chains {
		before := e.counters[name]
		e.counters[name] = map[uint64]uint64{}
		sums := map[dropreason.Reason]uint64{}
		for _, c := range rules {
			if c.frames > 0 {
				e.counters[name][c.handle] = c.frames
			}
			if c.frames > before[c.handle] {
				sums[c.reason] += c.frames - before[c.handle]
				grown[c.reason] = max(grown[c.reason], sums[c.reason])
			}
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podif

import (
	"slices"
	"sync"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/drops"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
)

// dropCounter is a counter whose rule gets the reason as its comment.
type dropCounter struct {
	*expr.Counter
	reason drops.Reason
}

// countAs returns the nftables expression that counts a frame as dropped. It comes after a rule's matches, so that it costs
// other frames nothing.
func countAs(reason drops.Reason) []expr.Any { return []expr.Any{dropCounter{&expr.Counter{}, reason}} }

// countedDrop returns a rule that counts and drops the frames for which all matches hold.
func countedDrop(reason drops.Reason, matches ...[]expr.Any) []expr.Any {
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

// dropTally adds up the counters of an attachment's rules, which start from zero whenever the rules are written.
type dropTally struct {
	mu sync.Mutex
	// onNode and inPod map the handles of rules to their last readings.
	onNode, inPod map[uint64]uint64
	untaken       map[drops.Reason]uint64
}

// TakeDrops returns how many frames an attachment's rules have dropped since the last call.
func (g *Guard) TakeDrops(a state.Attachment) map[drops.Reason]uint64 {
	_ = withNetns(a, func(netns *Netns) error { // the daemon reports elsewhere that it can't see a pod
		g.noteDrops(a, netns)
		return nil
	})
	tally := g.tallyOf(a)
	if g.attachments.IsRemoved(a.Key()) {
		g.tallies.Delete(a.Key()) // Remove may have run meanwhile
	}
	tally.mu.Lock()
	defer tally.mu.Unlock()
	taken := tally.untaken
	tally.untaken = map[drops.Reason]uint64{}
	return taken
}

func (g *Guard) tallyOf(a state.Attachment) *dropTally {
	tally, _ := g.tallies.LoadOrStore(a.Key(), &dropTally{untaken: map[drops.Reason]uint64{}})
	return tally.(*dropTally)
}

// noteDrops reads the counters at both ends of an attachment's interface.
func (g *Guard) noteDrops(a state.Attachment, netns *Netns) {
	tally := g.tallyOf(a)
	tally.mu.Lock()
	defer tally.mu.Unlock()
	grown := map[drops.Reason]uint64{}
	tally.onNode = noteGrowth(grown, tally.onNode, a, nil, a.HostIfName)
	tally.inPod = noteGrowth(grown, tally.inPod, a, netns, podEndNames(a)...)
	for reason, frames := range grown {
		tally.untaken[reason] += frames
	}
}

// noteGrowth reads the chains of interface names, notes by how much their counters exceed the readings before, and returns the
// new readings. A frame that OVN drops is counted by each chain that it passes, so only the greatest growth is kept.
func noteGrowth(grown map[drops.Reason]uint64, before map[uint64]uint64, a state.Attachment, pod *Netns, names ...string) map[uint64]uint64 {
	readings := map[uint64]uint64{}
	for _, name := range names {
		counts := readCounters(pod, name)
		if a.OVNAnswersGuest() {
			counts = append(counts, readCounters(pod, name+sourceFilterSuffix)...)
		}
		sums := map[drops.Reason]uint64{}
		for _, c := range counts {
			readings[c.handle] = c.frames
			if c.frames > before[c.handle] {
				sums[c.reason] += c.frames - before[c.handle]
				grown[c.reason] = max(grown[c.reason], sums[c.reason])
			}
		}
	}
	return readings
}

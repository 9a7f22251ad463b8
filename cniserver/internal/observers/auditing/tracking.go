// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package auditing

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

// The node steers packets between a workload's NICs only as long as OVN tracks their connections (filter/steering.go).

// untrackedDelay is how long OVN gets to follow the rows that the controller has written, before steering ends.
const untrackedDelay = 5 * time.Second

// noteTracking makes untrackedSince follow the port's entry.
func (p *port) noteTracking(now time.Time) {
	switch {
	case p.entry.Grant == nil || !p.entry.Grant.Untracked:
		p.untrackedSince = time.Time{}
	case p.untrackedSince.IsZero():
		p.untrackedSince = now
	}
}

// followTracking makes the field Untracked of an attachment's record follow its entry, and returns the record.
func (u *Auditor) followTracking(a state.Attachment) (state.Attachment, error) {
	var since time.Time
	isKnown := u.update(a.Key(), func(p *port) { since = p.untrackedSince })
	isUntracked := a.IsAudited() && !since.IsZero()
	if !isKnown || isUntracked == a.Untracked {
		return a, nil
	}
	if wait := untrackedDelay - time.Since(since); isUntracked && wait > 0 {
		u.cfg.Reconciler.Schedule(checkMode, a.Key(), wait)
		return a, nil
	}
	a.Untracked = isUntracked
	_, err := u.cfg.Attachments.Keep(a.Key(), a)
	if !isUntracked { // Neighbors may have learned a sibling's MAC address, and OVN would now drop the replies to them.
		u.cfg.RepeatAnnouncements(a.Key())
	}
	return a, err
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// standbyInterval is the time between two questions to a holder that still answers.
	standbyInterval = time.Second
	// holderLeaseWait is how long a holder without an address gets to lease one, before it counts as silent.
	holderLeaseWait = 5 * time.Second
)

// takeover is the progress of a podnet.Takeover for a station. The station stays listed meanwhile, for at most leaselessLimit.
type takeover struct {
	offer podnet.Takeover
	// rejection is the controller's message, which is reported if the holder keeps answering.
	rejection string
	// due is when to ask the holder, or the zero Time if that is not planned.
	due time.Time
	// isRepeated says that an earlier question has not found the holder silent.
	isRepeated bool
}

// HolderCheck asks whether the holder of a station still answers for the offer's address.
type HolderCheck struct {
	MAC   string
	Offer podnet.Takeover
}

// onTakeoverOffered handles the controller's answer that another NIC of the namespace holds a station.
func (n *NIC) onTakeoverOffered(now time.Time, s *station, offer podnet.Takeover, rejection string) {
	switch {
	case offer.Term <= s.Term, offer == s.takeover.offer:
	case s.Admitted:
		s.conflicts = true // its lease has moved with it
		n.retire(s, "it has moved to another NIC")
	case offer.Addr.IsValid():
		s.takeover = takeover{offer: offer, rejection: rejection, due: now}
	default:
		s.takeover = takeover{offer: offer, due: now.Add(holderLeaseWait)}
	}
}

// beginHolderChecks returns the checks that are due.
func (n *NIC) beginHolderChecks(now time.Time) (checks []HolderCheck) {
	for _, s := range n.stations {
		if !isDue(now, s.takeover.due) {
			continue
		}
		s.takeover.due = time.Time{}
		if s.takeover.offer.Addr.IsValid() {
			checks = append(checks, HolderCheck{MAC: s.MAC, Offer: s.takeover.offer})
		} else {
			n.acceptTakeover(now, s)
		}
	}
	return checks
}

// FinishHolderCheck handles the result of a HolderCheck.
func (n *NIC) FinishHolderCheck(now time.Time, c HolderCheck, answered bool, err error) {
	s := n.find(c.MAC)
	if s == nil || s.takeover.offer != c.Offer {
		return
	}
	switch {
	case err != nil:
		n.reject(now, s.MAC, rejected(s.MAC, fmt.Errorf("the node can't check whether another VM still has it, and will retry: %w", err)))
	case !answered:
		n.acceptTakeover(now, s)
		return
	case s.takeover.isRepeated: // a short overlap is part of a normal failover
		n.reject(now, s.MAC, s.takeover.rejection)
	}
	s.takeover.isRepeated = true
	s.takeover.due = now.Add(standbyInterval)
}

func (n *NIC) acceptTakeover(now time.Time, s *station) {
	s.Term = s.takeover.offer.Term
	s.lastLeased = now
	n.changed = true
}

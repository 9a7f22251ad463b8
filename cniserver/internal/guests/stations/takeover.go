// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package stations

import (
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/guests/takeover"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// holderLeaseWait is how long a holder without an address gets to lease one, before it counts as silent.
const holderLeaseWait = 5 * time.Second

// HolderCheck asks whether the holder of a station still answers for the offer's address.
type HolderCheck struct {
	MAC   string
	Offer podnet.Takeover
	// IsRepeated says that the holder has been asked before.
	IsRepeated bool
}

// onTakeoverOffered handles the controller's answer that another NIC of the namespace holds a station. The station stays listed
// meanwhile, for at most leaselessLimit.
func (n *NIC) onTakeoverOffered(now time.Time, s *station, offer podnet.Takeover, rejection string) {
	switch {
	case offer.Term <= s.Term, offer == s.takeover.Offer:
	case s.Admitted:
		s.conflicts = true // its lease has moved with it
		n.retire(s, "it has moved to another NIC")
	case offer.Addr.IsValid():
		s.takeover.OnOffer(offer, now)
		s.rejection = rejection
	default:
		s.takeover.OnOffer(offer, now.Add(holderLeaseWait))
	}
}

// beginHolderChecks returns the checks that are due.
func (n *NIC) beginHolderChecks(now time.Time) (checks []HolderCheck) {
	for _, s := range n.stations {
		if !s.takeover.Begin(now) {
			continue
		}
		if s.takeover.Offer.Addr.IsValid() {
			checks = append(checks, HolderCheck{MAC: s.MAC, Offer: s.takeover.Offer, IsRepeated: s.takeover.Questions > 1})
		} else {
			n.acceptTakeover(now, s)
		}
	}
	return checks
}

// FinishHolderCheck handles the result of a HolderCheck.
func (n *NIC) FinishHolderCheck(now time.Time, c HolderCheck, answered bool, err error) {
	s := n.find(c.MAC)
	if s == nil || s.takeover.Offer != c.Offer {
		return
	}
	switch {
	case err != nil:
		n.reject(now, s.MAC, rejected(s.MAC, fmt.Errorf("the node can't check whether another VM still has it, and will retry: %w", err)))
	case !answered:
		n.acceptTakeover(now, s)
		return
	case s.takeover.Questions > 1: // a short overlap is part of a normal failover
		n.reject(now, s.MAC, s.rejection)
	}
	s.takeover.Due = now.Add(takeover.StandbyInterval)
}

func (n *NIC) acceptTakeover(now time.Time, s *station) {
	s.takeover.Accepted = true
	s.Term = s.takeover.Offer.Term
	s.lastLeased = now
	n.changed = true
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package takeover tracks, without I/O, how far a node has come with the controller's offer to take over an adopted address or a
// station from another NIC. The node asks the holder, and accepts the offer if that is silent. The higher term, in the record or
// the station's entry, then wins in every zone.
package takeover

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// StandbyInterval is the time between two questions to a holder that still answers.
const StandbyInterval = time.Second

// Progress is the state of one offer. The zero value stands for none.
type Progress struct {
	Offer podnet.Takeover
	// Due is when to ask the holder, or the zero Time if that is not planned.
	Due time.Time
	// Questions counts the questions that have begun.
	Questions int
	// Accepted says that the holder was found silent.
	Accepted bool
}

// OnOffer starts over with a question at the time due, unless the offer is known.
func (p *Progress) OnOffer(offer podnet.Takeover, due time.Time) {
	if offer != p.Offer {
		*p = Progress{Offer: offer, Due: due}
	}
}

// Begin reports whether the caller has to ask the holder now.
func (p *Progress) Begin(now time.Time) bool {
	if p.Due.IsZero() || now.Before(p.Due) {
		return false
	}
	p.Due = time.Time{}
	p.Questions++
	return true
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import "slices"

// HealthState is the conclusion about an installation.
type HealthState string

// These are the states, from the worst to the best.
const (
	// Unhealthy means that a part is broken.
	Unhealthy HealthState = "unhealthy"
	// NotReady means that a part is starting.
	NotReady HealthState = "not-ready"
	// HealthUnknown means that nothing wrong was found, but a part is unchecked.
	HealthUnknown HealthState = "unknown"
	// Healthy means that each part is working or turned off.
	Healthy HealthState = "healthy"
)

// PartState is the conclusion about one part of an installation.
type PartState string

// These are the states of a part.
const (
	// Broken means that a finding about the part is an outage or a risk.
	Broken PartState = "broken"
	// Starting means that a rollout is incomplete, or that the controller has not reported on a change.
	Starting PartState = "starting"
	// Unchecked means that the part has given no answer.
	Unchecked PartState = "unchecked"
	Working   PartState = "working"
	// TurnedOff means that the installation doesn't have the part, or that a setting turns its check off.
	TurnedOff PartState = "turned-off"
)

// worstFirst orders the states of parts.
var worstFirst = []PartState{Broken, Starting, Unchecked, Working, TurnedOff}

// Part is one row of the table from which the state follows.
type Part struct {
	Name  PartName  `json:"name"`
	State PartState `json:"state"`
}

// stateOf is the only function that decides an installation's state.
func stateOf(parts []Part) HealthState {
	has := func(state PartState) bool {
		return slices.ContainsFunc(parts, func(p Part) bool { return p.State == state })
	}
	switch {
	case has(Broken):
		return Unhealthy
	case has(Starting):
		return NotReady
	case has(Unchecked):
		return HealthUnknown
	}
	return Healthy
}

// worst returns the worst of one or more states.
func worst(states ...PartState) PartState {
	return slices.MinFunc(states, func(a, b PartState) int { return slices.Index(worstFirst, a) - slices.Index(worstFirst, b) })
}

// A doubt keeps a part from counting as working, although no finding is about it. Its state is Starting or Unchecked.
type doubt struct {
	part  PartName
	state PartState
}

// await notes that a part is starting, and why.
func (h *Health) await(part PartName, why string) {
	h.doubts = append(h.doubts, doubt{part, Starting})
	if !slices.Contains(h.Pending, why) {
		h.Pending = append(h.Pending, why)
	}
}

// miss notes that a part is unchecked, and what could not be read.
func (h *Health) miss(part PartName, what string) {
	h.doubts = append(h.doubts, doubt{part, Unchecked})
	if !slices.Contains(h.Unread, what) {
		h.Unread = append(h.Unread, what)
	}
}

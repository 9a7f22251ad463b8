// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package health decides whether a workload can reach its site, and which causes remain if it can't.
//
// A node sends probes and describes their results in an [Observation]. [Judge] is the only function that draws a conclusion from
// it, so the entry, the Events, status, "trace pod" and "trace network" can't disagree.
package health

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
)

// Verdict says whether frames of full size pass between a workload and the site.
type Verdict string

// These are the verdicts. Their values are public.
const (
	Reachable   Verdict = "reachable"
	Unreachable Verdict = "unreachable"
	Unknown     Verdict = "unknown"
)

// Report is what an entry stores of the node's measurement. An entry has none while the verdict is Unknown. The evidence for
// Unreachable is among the entry's problems.
type Report struct {
	Verdict Verdict `json:"verdict"`
	// IgnoresProbes says that the site answers a guest, but no ARP probe from a new MAC address. Node daemons of v0.6.0 need
	// that as the target of a migration.
	IgnoresProbes bool `json:"ignores_probes,omitempty"`
	// PassedBefore is the size of packets that the site has stopped answering. A restarted daemon needs it to keep the verdict.
	PassedBefore int `json:"passed_before,omitempty"`
}

const field = entry.Extra[Report](entry.Reachability)

// ReportIn returns the report in an entry of a pod's annotation.
func ReportIn(annotation, nadKey string) Report { return ReportsIn(annotation).Of(nadKey) }

// Reports holds the reports in a pod's annotation.
type Reports struct{ byNADKey map[string]*Report }

// ReportsIn reads the reports of all of a pod's attachments at once.
func ReportsIn(annotation string) Reports { return Reports{field.Read(annotation)} }

// Of returns an attachment's report. Without one, the verdict is Unknown.
func (all Reports) Of(nadKey string) Report {
	r := all.byNADKey[nadKey]
	if r == nil || r.Verdict != Reachable && r.Verdict != Unreachable {
		return Report{Verdict: Unknown}
	}
	return *r
}

// Write returns the value of a pod's annotation with the report in an entry.
func (r Report) Write(annotation, nadKey string) (string, error) {
	if r.Verdict != Reachable && r.Verdict != Unreachable {
		return field.Write(annotation, nadKey, nil)
	}
	return field.Write(annotation, nadKey, &r)
}

// Result is the result of one test.
type Result int

// These are the results.
const (
	Untested Result = iota
	Passed
	Failed
)

// ResultOf returns the result of a test that has run.
func ResultOf(passed bool) Result {
	if passed {
		return Passed
	}
	return Failed
}

// Observation holds what a node has seen when it asked the site in the name of one workload.
type Observation struct {
	// Peer is the host that stands for the site. It is usually the gateway, and the zero Addr if none is known.
	Peer netip.Addr
	// IsRouted says that OVN's router is between the workload and Peer.
	IsRouted bool
	// FromNode says that no workload could send, so the node has asked from a MAC address of its own making.
	FromNode bool
	// Reply says whether Peer has answered by unicast, and HasAnswered whether it did so earlier.
	Reply       Result
	HasAnswered bool

	// MTU is the size of packets that should pass. Passes is the largest size that does, or 0 if that is unknown.
	MTU, Passes int
	// PassedBefore is the largest size that Peer has answered earlier.
	PassedBefore int
	// IsLimitShared says that Passes is less than hosts take by default, and that another host has the same limit.
	IsLimitShared bool
	// LosesPings says that Peer has answered ARP, but no ping. Passes then holds only for the way out.
	LosesPings bool
	// Device is the node's way out, and DeviceMTU the largest packet that fits through it. They are zero if they are unknown.
	Device    string
	DeviceMTU int

	// Comparison is filled in only if Peer is silent, except that a Witness may answer larger packets than Peer.
	Comparison
}

// Comparison holds the tests that narrow down why a peer is silent.
type Comparison struct {
	// Witness is another host outside of the node that answers the workload.
	Witness netip.Addr
	// Neighbor says whether the site answers another workload on the node.
	Neighbor Result
	// Relay says whether the DHCP server of a layer2 network answers the node, which no policy can prevent.
	Relay Result

	// HasUplink says whether the physical bridge has a port to the site, and Link whether such a port is up.
	HasUplink, Link Result
	// Sent says whether the workload's request has left through the uplink with the network's VLAN tag, and Received whether
	// the reply has arrived there.
	Sent, Received Result
	// Retagged says that the request has left with another tag.
	Retagged bool

	// These say whether Peer answers probes that bypass Open vSwitch: from the uplink's own MAC address, from another one, and
	// from another one that asks for a multicast reply.
	OwnMAC, OtherMAC, Multicast Result
}

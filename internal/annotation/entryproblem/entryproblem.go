// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package entryproblem stores the present problems of an attachment in its entry of the pod's annotation.
//
// Events can't say whether an attachment works now: they expire, the API's rate limit drops some, and a daemon that
// has restarted doesn't know which ones to withdraw. So each daemon keeps a field of the entry equal to what it finds.
// The field exists only while there is a problem, so a healthy pod costs no write.
package entryproblem

import (
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Field is the field of an entry that holds one daemon's Report.
type Field string

// The fields of the controller and of the node daemon.
const (
	Controller Field = entry.PortProblems
	Node       Field = entry.NodeProblems
)

// IsAdvisory reports whether the controller's problems with this reason never keep an attachment from working.
func IsAdvisory(reason string) bool {
	row := finding.RowOf(reason)
	return row.Subject == finding.Workload && row.Impact == finding.Advice
}

// Report is the value of a Field. It is stored data: new fields must be optional.
type Report struct {
	// Plugin and Zone name the controller that has written the report. The node daemon leaves them empty.
	Plugin   string    `json:"plugin,omitempty"`
	Zone     string    `json:"zone,omitempty"`
	Problems []Problem `json:"problems"`
}

// Problem is something that is wrong with an attachment now.
type Problem struct {
	Reason  string `json:"reason"`
	Message string `json:"message"`
	// Causes has the names of the faults that fit, separated by commas, and Observation is the Message without them. Only the
	// node's probes to the site set these, except for CauseNotInstalled.
	Causes      string `json:"causes,omitempty"`
	Observation string `json:"observation,omitempty"`
	// Caller is a neighbor that has asked for the workload in vain, and that the node keeps asking until the outage ends.
	Caller netip.Addr `json:"caller,omitzero"`
	// SilentPeer is a gateway or next hop that used to answer the probes, and SilentSince is when it stopped, in whole seconds.
	SilentPeer  netip.Addr `json:"silent_peer,omitzero"`
	SilentSince time.Time  `json:"silent_since,omitzero"`
	// IsOwn says that the probes have found a fault of this workload, and not of its whole subnet.
	IsOwn bool `json:"own,omitempty"`
	// Advisory says that the attachment works in spite of the problem.
	Advisory bool `json:"advisory,omitempty"`
	// AtRisk says that the attachment may work, although the reason is usually an outage.
	AtRisk bool `json:"at_risk,omitempty"`
	// Server is the DHCP server that has granted the attachment's lease, if another one contradicts it.
	Server netip.Addr `json:"server,omitzero"`
	// Reserved is the attachment's MAC or IP address if no pod can have that address, for example because it is a node's.
	// Unlike a conflict with another pod, which may be ending, that isn't worth waiting for.
	Reserved string `json:"reserved,omitempty"`
	// Fact has what a program needs to know about the problem. Older controllers don't write it.
	Fact podevent.Fact `json:"facts,omitzero"`
	// DHCP is set for the node's problems about a DHCP client.
	DHCP DHCPHistory `json:"dhcp,omitzero"`
}

// CauseNotInstalled is the cause of an InterfaceBroken whose interface and Open vSwitch port are intact, and only lack OVN's flows.
const CauseNotInstalled = "not-installed"

// Limits that keep the annotation small.
const (
	maxProblems = 4
	maxMessage  = 500 // bytes
)

// Trim returns problems in the form in which they are stored: short and few. The rejections come first, because
// an ADD decides by them, and the advisory problems last.
func Trim(problems []Problem) []Problem {
	var rejections, faults, advisories []Problem
	for _, p := range problems {
		p.Message = plaintext.Shorten(plaintext.Line(p.Message), maxMessage)
		p.Observation = plaintext.Shorten(plaintext.Line(p.Observation), maxMessage)
		switch {
		case p.Advisory:
			advisories = append(advisories, p)
		case p.Fact.IsRejection():
			rejections = append(rejections, p)
		default:
			faults = append(faults, p)
		}
	}
	return slices.Concat(rejections, faults, advisories)[:min(len(problems), maxProblems)]
}

// Read returns the valid reports in the value of a pod's annotation, by NAD key.
func (f Field) Read(annotation string) map[string]Report {
	var reports map[string]Report
	for nadKey, r := range entry.Extra[Report](f).Read(annotation) {
		if len(r.Problems) == 0 {
			continue
		}
		if reports == nil {
			reports = map[string]Report{}
		}
		reports[nadKey] = *r
	}
	return reports
}

// Write returns the value of a pod's annotation with a report in an entry. A report without problems removes the
// field. Nothing changes if the entry is missing or unreadable.
func (f Field) Write(annotation, nadKey string, r Report) (string, error) {
	if len(r.Problems) == 0 {
		return entry.Extra[Report](f).Write(annotation, nadKey, nil)
	}
	return entry.Extra[Report](f).Write(annotation, nadKey, &r)
}

// DHCPHistory is what the node knows about the past of a DHCP client that has a problem. Fields that it doesn't know are zero.
// The times are whole seconds in UTC, so that problems can be compared with ==.
type DHCPHistory struct {
	// Since is when the problem was first seen.
	Since time.Time `json:"since,omitzero"`
	// Address, Server, Granted and Expires describe the client's latest lease, which may have ended.
	Address netip.Addr `json:"address,omitzero"`
	Server  netip.Addr `json:"server,omitzero"`
	Granted time.Time  `json:"granted,omitzero"`
	Expires time.Time  `json:"expires,omitzero"`
	// ServerTest says whether Server answers the node's other requests.
	ServerTest ServerTest `json:"server_test,omitempty"`
	// MayBeRecovering says that Server has been silent, and has served none of the node's clients since.
	MayBeRecovering bool `json:"may_be_recovering,omitempty"`
	// Refusal may also come from another server than Server.
	Refusal podnet.Refusal `json:"refusal,omitzero"`
}

// ServerTest says whether a DHCP server answers the broadcasts from a node. It is empty if that is not known.
type ServerTest string

// These are the results of a test.
const (
	ServerAnswers ServerTest = "answers"
	// ServerSilent is for a server that may always ignore the test, and ServerFellSilent for one that has answered it before.
	ServerSilent     ServerTest = "silent"
	ServerFellSilent ServerTest = "fell-silent"
)

// IsSilent reports whether the server has failed the test.
func (t ServerTest) IsSilent() bool { return t == ServerSilent || t == ServerFellSilent }

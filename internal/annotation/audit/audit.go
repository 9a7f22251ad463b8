// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package audit has the fields of an entry by which the daemons agree on audit mode, in which port security drops nothing.
//
// The controller writes a [Grant]. The node daemon then installs the rules that port security has made unnecessary until
// now, and answers with a [Report]. Only a port with both is opened, so the ports of older node daemons stay closed.
// The controller closes a port before it removes the Grant.
package audit

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These are the two fields.
const (
	GrantField  = entry.Extra[Grant](entry.AuditGrant)
	ReportField = entry.Extra[Report](entry.AuditReport)
)

// MaxMACs is for how many further MAC addresses a port receives frames.
const MaxMACs = 128

// Grant says that a NetworkGrant puts the attachment into audit mode.
type Grant struct {
	// Source is the Report in the pod from which the guest migrates here.
	Source Report `json:"source,omitzero"`
	// Untracked says that the port has siblings, and that OVN doesn't track its connections, because no policy isolates it. A reply
	// may then leave through any NIC.
	Untracked bool `json:"untracked,omitempty"`
	// Departing says that another pod awaits the guest. The node then keeps Watch.Until current, so that the next node can tell
	// how much was missed.
	Departing bool `json:"departing,omitempty"`
}

// Equal reports whether two grants, which may be nil, say the same.
func (g *Grant) Equal(other *Grant) bool {
	if g == nil || other == nil {
		return g == other
	}
	return g.Untracked == other.Untracked && g.Departing == other.Departing && g.Source.Equal(&other.Source)
}

// Report says what the node has seen on a port in audit mode.
type Report struct {
	// MACs are the further MAC addresses behind the port, in the order in which new ones displace them.
	MACs []string `json:"macs,omitempty"`
	// Addrs has an IP address for those MACs that have claimed one. It only serves to ask whether the host is still there.
	Addrs map[string]netip.Addr `json:"addresses,omitempty"`
	// WouldDrop has the reasons for which port security would have dropped frames, for as long as these violations are open.
	WouldDrop []string `json:"would_drop,omitempty"`
	// Findings has their details, by reason. Older daemons write none, and forget a reason after an hour.
	Findings map[string]Violation `json:"findings,omitempty"`
	// Observed says that the node has watched the port for long enough to find steady traffic.
	Observed bool  `json:"observed,omitempty"`
	Watch    Watch `json:"watch,omitzero"`
}

// Merge returns a report with the MAC addresses and the reasons of two. If they are too many, those of other stay.
func (r Report) Merge(other Report) Report {
	older := slices.DeleteFunc(slices.Clone(r.MACs), func(mac string) bool { return slices.Contains(other.MACs, mac) })
	macs := slices.Concat(older, other.MACs)
	macs = macs[max(0, len(macs)-MaxMACs):]
	return Report{
		MACs:      macs,
		Addrs:     addrsOf(macs, r, other),
		WouldDrop: slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.WouldDrop, other.WouldDrop)))),
		Findings:  mergeViolations(r.Findings, other.Findings),
		Observed:  r.Observed || other.Observed,
		Watch:     newerWatch(r.Watch, other.Watch),
	}
}

// addrsOf returns the IP addresses that some reports have for MAC addresses. A later report takes precedence.
func addrsOf(macs []string, reports ...Report) map[string]netip.Addr {
	addrs := map[string]netip.Addr{}
	for _, r := range reports {
		for _, mac := range macs {
			if addr := r.Addrs[mac]; addr.IsValid() {
				addrs[mac] = addr
			}
		}
	}
	return addrs
}

// Equal reports whether two reports, which may be nil, say the same. Another order of MACs is not worth a write.
func (r *Report) Equal(other *Report) bool {
	return r.EqualButForDetails(other) && (r == nil || r.Watch.equal(other.Watch) && maps.Equal(r.Addrs, other.Addrs) && maps.EqualFunc(r.Findings, other.Findings, Violation.isCloseTo))
}

// EqualButForDetails is Equal without regard to Addrs, Findings and Watch.
func (r *Report) EqualButForDetails(other *Report) bool {
	if r == nil || other == nil {
		return r == other
	}
	hasSameMACs := slices.Equal(slices.Sorted(slices.Values(r.MACs)), slices.Sorted(slices.Values(other.MACs)))
	return hasSameMACs && slices.Equal(r.WouldDrop, other.WouldDrop) && r.Observed == other.Observed
}

// State holds the two fields of one entry. Each is nil if it is missing.
type State struct {
	Grant  *Grant
	Report *Report
}

// IsActive reports whether the port is in audit mode.
func (s State) IsActive() bool { return s.Grant != nil && s.Report != nil }

// MACs returns the further MAC addresses of a port that is in audit mode.
func (s State) MACs() []string {
	if !s.IsActive() {
		return nil
	}
	return s.Report.MACs
}

// IsFull reports whether each new MAC address behind the port displaces another.
func (s State) IsFull() bool { return len(s.MACs()) >= MaxMACs }

// FullMessage tells a user what State.IsFull means.
func FullMessage() string {
	return fmt.Sprintf("the port receives for %d further MAC addresses, which is the limit: each new one displaces another, "+
		"unused ones first, and a displaced host is unreachable until it sends", MaxMACs)
}

// Read returns the state of each entry that has one of the fields, by NAD key. It leaves out invalid MAC addresses.
func Read(annotation string) map[string]State {
	grants, reports := GrantField.Read(annotation), ReportField.Read(annotation)
	if len(grants)+len(reports) == 0 {
		return nil
	}
	states := map[string]State{}
	for nadKey, grant := range grants {
		grant.Source.MACs = validMACs(grant.Source.MACs)
		grant.Source.Addrs = addrsOf(grant.Source.MACs, grant.Source)
		states[nadKey] = State{Grant: grant}
	}
	for nadKey, report := range reports {
		report.MACs = validMACs(report.MACs)
		report.Addrs = addrsOf(report.MACs, *report)
		states[nadKey] = State{Grant: grants[nadKey], Report: report}
	}
	return states
}

// validMACs returns the distinct unicast addresses among the first MaxMACs texts, in their canonical form.
func validMACs(texts []string) (macs []string) {
	for _, text := range texts[:min(len(texts), MaxMACs)] {
		mac, err := podnet.ParseMAC(text)
		if err == nil && !slices.Contains(macs, mac.String()) {
			macs = append(macs, mac.String())
		}
	}
	return macs
}

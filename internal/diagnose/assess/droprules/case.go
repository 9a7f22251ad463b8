// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package droprules says why a workload's frames are dropped, and what makes them pass.
package droprules

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/audit"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/dropreason"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/propose"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Case is all that the rules know about the drops of one reason. A node has less of it than the trace command.
type Case struct {
	evidence.DropFacts
	evidence.DropPort
	propose.Grantee
	Reason dropreason.Reason
	// Sample is the newest one, and addr is its address as in DropFacts. Both are zero for drops that are only counted.
	Sample evidence.Frame
	Addr   netip.Addr
	Owners propose.AddressOwners
}

// An Explanation says why frames are dropped, and what makes the traffic pass.
type Explanation struct {
	Cause    string
	Remedies []finding.Remedy
}

// ExplainedBy returns an explanation whose first remedy is a step for a person.
func ExplainedBy(cause, step string, others ...finding.Remedy) Explanation {
	return Explanation{cause, append([]finding.Remedy{propose.Step(step)}, others...)}
}

// HasFacts is false for a reason that only a newer daemon knows.
func HasFacts(d evidence.Drop) bool { return d.Facts != nil && dropreason.Reason(d.Reason).IsKnown() }

// NewCase gathers what is known about a Drop, which must have Facts.
func NewCase(d evidence.Drop, e evidence.Evidence) Case {
	port := d.Facts.Port
	e.Namespace = port.Namespace
	e.NADKey = port.NADKey
	c := Case{DropFacts: *d.Facts, DropPort: port, Reason: dropreason.Reason(d.Reason), Owners: propose.OwnersAround(port, e)}
	c.Grantee = propose.Grantee{Evidence: e, Network: port.Network, KnownSubnets: slices.Concat(port.Subnets, c.Review.Subnets), IsGuest: port.IsVM, Privileges: port.Granted}
	if len(d.Samples) > 0 {
		c.Sample = d.Samples[len(d.Samples)-1]
	}
	c.Addr = c.Sample.Source
	if c.Reason == dropreason.OtherDestination {
		c.Addr = c.Sample.Destination
	}
	return c
}

// Explain says why the frames are dropped, and what makes them pass.
func (c Case) Explain() Explanation {
	if e, isOwn := c.ExplainOtherInterface(); isOwn {
		return e
	}
	e := dropRules[c.Reason].explain(c)
	if c.StationRejection != "" {
		e.Cause += " (" + c.StationRejection + ")"
	}
	return e
}

// WantedAddrs returns the IP addresses that a grant would have to give.
func (c Case) WantedAddrs() []netip.Addr {
	if _, isOwn := c.ExplainOtherInterface(); isOwn || !c.Addr.IsGlobalUnicast() || c.AdoptionRejection != "" {
		return nil
	}
	switch {
	case c.Reason == dropreason.ForeignAddress && !c.OffLink:
		return append([]netip.Addr{c.Addr}, c.FurtherSources...)
	case c.Reason == dropreason.ForeignAddress, c.Reason == dropreason.Forwarded, c.Reason == dropreason.OtherDestination, c.IsMulticastCluster():
		return []netip.Addr{c.Addr}
	}
	return nil
}

// Request returns what to ask the controller, which alone knows other workloads' addresses and the ranges. It may be nil.
func (c Case) Request() *podnet.Static {
	free := c.Owners.Free(c.WantedAddrs())
	switch {
	case c.Reason == dropreason.VirtualMAC && len(c.VirtualIPs) > 0:
		privileges := podnet.Privileges{VirtualMACs: []string{c.VirtualMAC()}}
		return &podnet.Static{Virtual: c.VirtualIPs[:1], Appliance: &podnet.Appliance{Privileges: privileges}}
	case len(c.WantedAddrs()) == 0:
		return nil
	case c.OffLink:
		privileges := podnet.Privileges{RoutedPrefixes: []netip.Prefix{propose.HostPrefix(c.Addr)}}
		return &podnet.Static{Appliance: &podnet.Appliance{Privileges: privileges}}
	case len(free) == 0:
		return &podnet.Static{Virtual: []netip.Addr{c.Addr}} // The controller may know the holder's name.
	}
	return &podnet.Static{Virtual: free}
}

// AddressesToCheck returns the addresses for which a node has to ask on the segment before a remedy may grant anything.
func AddressesToCheck(drops []evidence.Drop) (addrs []netip.Addr) {
	var further []netip.Addr
	for _, d := range drops {
		c := NewCase(d, evidence.Evidence{})
		wanted := slices.DeleteFunc(c.WantedAddrs(), func(addr netip.Addr) bool { return c.Owners.OwnerOf(addr) != "" })
		if len(wanted) > 0 {
			addrs = append(addrs, wanted[0])
			further = append(further, wanted[1:]...)
		}
		if c.Reason == dropreason.VirtualMAC && c.Gateway.IsValid() {
			addrs = append(addrs, c.Gateway)
		}
	}
	return append(addrs, further...) // The node may not get to the last ones.
}

// DescribeDrop returns a node's Drop with the fields that follow from its Facts. holders is as in Node. A command prints
// these texts if it doesn't know the Drop's reason.
func DescribeDrop(d evidence.Drop, holders map[netip.Addr]string) evidence.Drop {
	c := NewCase(d, evidence.Evidence{Node: &evidence.Node{Holders: holders}})
	c.Review.Refusal = new("")
	e := c.Explain()
	for i, remedy := range e.Remedies {
		for _, change := range remedy.Changes {
			object, _ := json.Marshal(change.Object) // Without the pod and the NAD there are no patches.
			e.Remedies[i].Text += ": " + string(object)
		}
	}
	d.Cause = e.Cause
	d.Remedy = finding.Finding{Remedies: e.Remedies}.Advice()
	d.Request = c.Request()
	return d
}

// maxDropNotice is the length above which a notice leaves a choice of remedies to trace.
const maxDropNotice = 250

// DropNotice returns the reason and the message for an Event or an entry's problem. It proposes no grant, because nobody has
// checked who else has the addresses.
func DropNotice(d evidence.Drop) (reason, message string) {
	c := NewCase(d, evidence.Evidence{})
	e := c.Explain()
	reason = FindingReason(c.Reason, c.IsVM)
	if len(e.Remedies) == 1 && len(e.Remedies[0].Changes) == 0 && c.Request() == nil {
		return reason, fmt.Sprintf("%s: %s", e.Cause, e.Remedies[0].Text)
	}
	// The workload's owner, who may lack the permission to trace, can often avoid the drops without a grant.
	if len(e.Remedies) > 1 && len(e.Remedies[0].Changes) == 0 && len(c.WantedAddrs()) == 0 {
		message = fmt.Sprintf("%s: %s", e.Cause, e.Remedies[0].Text) + finding.SeeTraceForAlternative
		if len(message) <= maxDropNotice {
			return reason, message
		}
	}
	return reason, e.Cause + finding.SeeTraceForRemedy
}

// Reviewed returns the Drop with a remedy that fits the controller's answer about its Request. c may be nil.
func Reviewed(d evidence.Drop, c *evidence.Controller) evidence.Drop {
	if d.Facts != nil && c != nil {
		d.Facts = new(*d.Facts)
		d.Facts.Review = evidence.GrantReview{Refusal: c.RequestRefusal, IsGranted: c.IsGranted, Subnets: c.GrantedSubnets}
	}
	switch {
	case c == nil || c.RequestRefusal == nil:
		d.Remedy = "not checked with the controller: " + d.Remedy
	case *c.RequestRefusal != "":
		d.Remedy = refusedGrant(*c.RequestRefusal)
	}
	return d
}

// IsDropOver reports whether drops need no remedy any more. A guest whose only address is dropped may just have given up.
func IsDropOver(d evidence.Drop) bool {
	isCutOff := HasFacts(d) && dropreason.Reason(d.Reason) == dropreason.ForeignAddress && d.Facts.Port.IsWatched && !d.Facts.Port.HasAddress
	return d.Ended && !isCutOff
}

// SentSamples returns the samples of the frames that a workload in audit mode has sent. Its report also has some that it
// has received, whose source is another host.
func SentSamples(report *audit.Report) (sent []audit.Sample) {
	for reason, f := range report.Findings {
		if dropreason.Reason(reason) != dropreason.OtherDestination {
			sent = append(sent, f.Samples...)
		}
	}
	return sent
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// dropCase is all that the rules know about the drops of one reason. A node has less of it than the trace command.
type dropCase struct {
	DropFacts
	DropPort
	grantee
	reason DropReason
	// sample is the newest one, and addr is its address as in DropFacts. Both are zero for drops that are only counted.
	sample Frame
	addr   netip.Addr
	owners addressOwners
}

// A dropExplanation says why frames are dropped, and what makes the traffic pass.
type dropExplanation struct {
	cause    string
	remedies []finding.Remedy
}

// explainedBy returns an explanation whose first remedy is a step for a person.
func explainedBy(cause, step string, others ...finding.Remedy) dropExplanation {
	return dropExplanation{cause, append([]finding.Remedy{manualStep(step)}, others...)}
}

// hasFacts is false for the Drop of an older daemon, and for a reason that only a newer one knows.
func (d Drop) hasFacts() bool { return d.Facts != nil && DropReason(d.Reason).IsKnown() }

func newDropCase(d Drop, e Evidence) dropCase {
	port := d.Facts.Port
	e.Namespace = port.Namespace
	e.NADKey = port.NADKey
	c := dropCase{DropFacts: *d.Facts, DropPort: port, reason: DropReason(d.Reason), owners: ownersAround(port, e)}
	c.grantee = grantee{evidence: e, network: port.Network, subnets: slices.Concat(port.Subnets, c.review.Subnets), isGuest: port.IsVM, privileges: port.Granted}
	if len(d.Samples) > 0 {
		c.sample = d.Samples[len(d.Samples)-1]
	}
	c.addr = c.sample.Source
	if c.reason == DropOtherDestination {
		c.addr = c.sample.Destination
	}
	return c
}

func (c dropCase) explain() dropExplanation {
	if e, isOwn := c.explainOtherInterface(); isOwn {
		return e
	}
	e := dropRules[c.reason].explain(c)
	if c.StationRejection != "" {
		e.cause += " (" + c.StationRejection + ")"
	}
	return e
}

// wantedAddrs returns the IP addresses that a grant would have to give.
func (c dropCase) wantedAddrs() []netip.Addr {
	if _, isOwn := c.explainOtherInterface(); isOwn || !c.addr.IsGlobalUnicast() || c.AdoptionRejection != "" {
		return nil
	}
	switch {
	case c.reason == DropForeignAddress && !c.OffLink:
		return append([]netip.Addr{c.addr}, c.FurtherSources...)
	case c.reason == DropForeignAddress, c.reason == DropForwarded, c.reason == DropOtherDestination, c.isMulticastCluster():
		return []netip.Addr{c.addr}
	}
	return nil
}

// request returns what to ask the controller, which alone knows other workloads' addresses and the ranges. It may be nil.
func (c dropCase) request() *podnet.Static {
	free := c.owners.free(c.wantedAddrs())
	switch {
	case c.reason == DropVirtualMAC && len(c.VirtualIPs) > 0:
		privileges := podnet.Privileges{VirtualMACs: []string{c.virtualMAC()}}
		return &podnet.Static{Virtual: c.VirtualIPs[:1], Appliance: &podnet.Appliance{Privileges: privileges}}
	case len(c.wantedAddrs()) == 0:
		return nil
	case c.OffLink:
		privileges := podnet.Privileges{RoutedPrefixes: []netip.Prefix{hostPrefix(c.addr)}}
		return &podnet.Static{Appliance: &podnet.Appliance{Privileges: privileges}}
	case len(free) == 0:
		return &podnet.Static{Virtual: []netip.Addr{c.addr}} // The controller may know the holder's name.
	}
	return &podnet.Static{Virtual: free}
}

// AddressesToCheck returns the addresses for which a node has to ask on the segment before a remedy may grant anything.
func AddressesToCheck(drops []Drop) (addrs []netip.Addr) {
	var further []netip.Addr
	for _, d := range drops {
		c := newDropCase(d, Evidence{})
		wanted := slices.DeleteFunc(c.wantedAddrs(), func(addr netip.Addr) bool { return c.owners.ownerOf(addr) != "" })
		if len(wanted) > 0 {
			addrs = append(addrs, wanted[0])
			further = append(further, wanted[1:]...)
		}
		if c.reason == DropVirtualMAC && c.Gateway.IsValid() {
			addrs = append(addrs, c.Gateway)
		}
	}
	return append(addrs, further...) // The node may not get to the last ones.
}

// DescribeDrop returns a node's Drop with the fields that follow from its Facts. holders is as in Node. Older commands print
// these texts, and withdraw the remedy themselves if the controller refuses the request.
func DescribeDrop(d Drop, holders map[netip.Addr]string) Drop {
	c := newDropCase(d, Evidence{Node: &Node{Holders: holders}})
	c.review.Refusal = new("")
	e := c.explain()
	for i, remedy := range e.remedies {
		for _, change := range remedy.Changes {
			object, _ := json.Marshal(change.Object) // Without the pod and the NAD there are no patches.
			e.remedies[i].Text += ": " + string(object)
		}
	}
	d.Cause = e.cause
	d.Remedy = finding.Finding{Remedies: e.remedies}.Advice()
	d.Request = c.request()
	return d
}

// maxDropNotice is the length above which a notice leaves a choice of remedies to trace.
const maxDropNotice = 250

// DropNotice returns the reason and the message for an Event or an entry's problem. It proposes no grant, because nobody has
// checked who else has the addresses.
func DropNotice(d Drop) (reason, message string) {
	c := newDropCase(d, Evidence{})
	e := c.explain()
	reason = c.reason.findingReason(c.IsVM)
	if len(e.remedies) == 1 && len(e.remedies[0].Changes) == 0 && c.request() == nil {
		return reason, fmt.Sprintf("%s: %s", e.cause, e.remedies[0].Text)
	}
	// The workload's owner, who may lack the permission to trace, can often avoid the drops without a grant.
	if len(e.remedies) > 1 && len(e.remedies[0].Changes) == 0 && len(c.wantedAddrs()) == 0 {
		message = fmt.Sprintf("%s: %s", e.cause, e.remedies[0].Text) + referralForAlternative
		if len(message) <= maxDropNotice {
			return reason, message
		}
	}
	return reason, e.cause + referralForRemedy
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These are the values of Reply.Unsent.
const (
	UnsentFirewall  = "firewall"
	UnsentRoute     = "route"
	UnsentAddress   = "address"
	UnsentInterface = "interface"
	UnsentOther     = "other"
)

// unsent is the result for a packet that has never reached OVN, so that its way there doesn't matter.
func (p Packet) unsent() Result {
	cause, isKnown := causeInPod(p.reply.Unsent)
	if !isKnown {
		return unknown("the node could not send it: %s", p.reply.Error)
	}
	return warning(podevent.PacketNotSent, "the %s to %s doesn't leave the pod: %s", p.Name, p.to, p.reply.Error).causedBy(cause)
}

// causeInPod returns the cause that a value of Reply.Unsent stands for. isKnown is false if it says nothing about the pod.
func causeInPod(unsent string) (cause finding.Candidate, isKnown bool) {
	switch unsent {
	case UnsentFirewall:
		return finding.Candidate{Name: "pod-firewall", Text: "the pod's own firewall drops it",
			Remedy: "nothing if that is intended, as with a VPN's kill switch; otherwise allow the subnet in the pod's output rules (nft list ruleset, iptables -S)"}, true
	case UnsentRoute:
		return finding.Candidate{Name: "pod-route", Text: "the pod's routes reject it", Remedy: "check the routes and rules in the pod (ip route show table all, ip rule)"}, true
	case UnsentAddress:
		return finding.Candidate{Name: "pod-address", Text: "the pod's interface lacks the address", Remedy: "find out what in the pod has removed the address"}, true
	case UnsentInterface:
		return finding.Candidate{Name: "pod-interface", Text: "the pod's interface is down or gone", Remedy: "find out what in the pod has changed the interface"}, true
	}
	return finding.Candidate{}, false
}

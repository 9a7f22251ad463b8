// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Healthy sites have several DHCP servers too. The servers of a failover pair or a split scope name the same gateway. The subnets of
// a superscope or a renumbering have a router that is not their server, or one device serves them all, or they are routed to each
// other. A home router differs in all of that: it names itself as the gateway, and it doesn't lead to the site.

// Seniority says whether a DHCP server has answered on a VLAN before another one did.
type Seniority int

// These are the values of Seniority.
const (
	Together Seniority = iota
	Earlier
	Later
)

// Rivalry describes a workload's lease, and the offer of another server that has answered the same client as the lease's server.
type Rivalry struct {
	Lease, Other evidence.Server
	// Seniority is that of the lease's server.
	Seniority Seniority
	// IsNewcomer says that the other server has answered several clients before the lease's server was first heard. Unlike
	// Seniority, that can't be due to one lost frame.
	IsNewcomer bool
	// LacksGateway says that the lease names no gateway, or one that has never answered.
	LacksGateway bool
	// AreRouted says that the workload gets through its gateway to the other server's subnet.
	AreRouted bool
	// IsRouteUntested says that the node could send no ping that would show that.
	IsRouteUntested bool
	// OtherGatewayAnswers says that the gateway in the other server's offer answers the node.
	OtherGatewayAnswers bool
}

// Contradict reports whether two devices send their clients to different gateways, or else to different subnets.
func Contradict(a, b evidence.Server) bool {
	switch {
	case a.Address == b.Address, a.MAC != "" && a.MAC == b.MAC:
		return false
	case a.Gateway.IsValid() && b.Gateway.IsValid():
		return a.Gateway != b.Gateway
	}
	return !a.Offer.Overlaps(b.Offer)
}

func isOwnGateway(s evidence.Server) bool { return s.Gateway == s.Address }

// isRelayed reports whether a server is outside the subnet that it offers. Somebody at the site must have set up its relay.
func isRelayed(s evidence.Server) bool {
	return !s.Offer.Contains(s.Address) && !s.Offer.IsSingleIP() && !isOwnGateway(s)
}

// RivalryProblem returns the problem of a workload whose lease is from the wrong server, or the zero value. It is only a risk if
// nothing shows which of the two servers is the site's, or if the lease's gateway may lead to the site.
func RivalryProblem(r Rivalry) entryproblem.Problem {
	// The site itself may have an isolated subnet, so a missing gateway counts only against a newcomer.
	lacksGateway := r.LacksGateway && r.IsNewcomer && r.OtherGatewayAnswers && !isRelayed(r.Lease)
	isSuspect := isOwnGateway(r.Lease) || lacksGateway
	if !isSuspect || r.Seniority == Earlier || r.AreRouted || !Contradict(r.Lease, r.Other) {
		return entryproblem.Problem{}
	}
	// Two routers of one subnet may each serve half of it, and name themselves. One missed offer must not make either a suspect.
	shareSubnet := r.Lease.Offer.Overlaps(r.Other.Offer)
	isLater := r.Seniority == Later && (r.IsNewcomer || !shareSubnet)
	otherIsSites := isLater || isRelayed(r.Other) || r.OtherGatewayAnswers && !isOwnGateway(r.Other)
	if !otherIsSites && (!isOwnGateway(r.Lease) || shareSubnet) {
		return entryproblem.Problem{}
	}
	seen := fmt.Sprintf("the lease is from DHCP server %s, but the intended server seems to be %s", describeServer(r.Lease), describeServer(r.Other))
	if !otherIsSites {
		seen = fmt.Sprintf("the lease is from DHCP server %s, but %s answers the same clients, and the node can't tell which server is the intended one",
			describeServer(r.Lease), describeServer(r.Other))
	}
	mayBeRouted := r.IsRouteUntested && !shareSubnet && !r.LacksGateway
	if otherIsSites && mayBeRouted {
		seen += "; the node could not test whether the two subnets are routed to each other"
	}
	p := Judgement{Reason: podevent.DHCPServersDiffer, Evidence: seen, Causes: []finding.Candidate{finding.SecondServer}, IsOwn: true}.Problem()
	p.Server = r.Lease.Address
	p.AtRisk = !otherIsSites || mayBeRouted
	return p
}

// JudgeOffers returns the advice on the offers that one client has got, or the zero value if they fit a healthy site. It names a
// cause only for a server that looks like a home router. One without a gateway may serve an isolated subnet of the site.
func JudgeOffers(offers []evidence.Server) (j Judgement) {
	for _, suspect := range offers {
		i := slices.IndexFunc(offers, func(other evidence.Server) bool { return Contradict(suspect, other) })
		if i < 0 || !isOwnGateway(suspect) && (suspect.Gateway.IsValid() || isRelayed(suspect)) {
			continue
		}
		seen := fmt.Sprintf("DHCP servers %s and %s answer the same client", describeServer(suspect), describeServer(offers[i]))
		j = Judgement{Reason: podevent.DHCPServersDiffer, Evidence: seen, IsAdvisory: true}
		if isOwnGateway(suspect) {
			j.Causes = []finding.Candidate{finding.SecondServer}
			break
		}
	}
	return j
}

// describeServer names a server with its MAC address and what it offers. An older node daemon doesn't report the MAC address.
func describeServer(s evidence.Server) string {
	gateway := "gateway " + s.Gateway.String()
	switch {
	case isOwnGateway(s):
		gateway = "itself as gateway"
	case !s.Gateway.IsValid():
		gateway = "no gateway"
	}
	sender := "MAC address " + s.MAC + ", "
	switch {
	case s.MAC == "":
		sender = ""
	case isRelayed(s):
		sender = "relayed by " + sender
	}
	return fmt.Sprintf("%s (%ssubnet %s, %s)", s.Address, sender, s.Offer.Masked(), gateway)
}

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
// a superscope or a renumbering are served by one device, or routed to each other, or one of them is isolated. Two servers
// in one subnet may each name a router of their own. Any other difference is a risk. It is never an outage, because it doesn't show
// that a workload loses traffic.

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
	// LaterIsSelective says that the later server doesn't answer the node's search. It may serve only known clients, and so may
	// have been there all along.
	LaterIsSelective bool
	// IsServerGone says that the lease's server has stopped answering.
	IsServerGone bool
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

// RivalryProblem returns the risk of a workload whose lease may be from the wrong server, or the zero value. It is the workload's own
// only if something shows that the other server is the site's. Otherwise it is the segment's, and alike for the leases of both. It is
// mere advice if both servers name separate routers that answer in the same subnet.
func RivalryProblem(r Rivalry) entryproblem.Problem {
	if r.AreRouted || !Contradict(r.Lease, r.Other) || !r.mayHarm() || r.favors(r.Lease, r.Other, Earlier) {
		return entryproblem.Problem{}
	}
	j := Judgement{Reason: podevent.DHCPServersDiffer, Causes: []finding.Candidate{finding.SecondServer}}
	j.IsAdvisory = r.Lease.Offer.Overlaps(r.Other.Offer) && !r.LacksGateway && !isOwnGateway(r.Lease) && !isOwnGateway(r.Other)
	switch {
	case r.favors(r.Other, r.Lease, Later):
		j.IsOwn = true
		j.Evidence = fmt.Sprintf("the lease is from DHCP server %s, but the intended server seems to be %s", describeServer(r.Lease), describeServer(r.Other))
	case r.IsServerGone:
		return entryproblem.Problem{}
	default:
		both := []evidence.Server{r.Lease, r.Other}
		slices.SortFunc(both, func(a, b evidence.Server) int { return a.Address.Compare(b.Address) })
		j.Evidence = fmt.Sprintf("DHCP servers %s and %s answer the same clients, and the node can't tell which is the intended one",
			describeServer(both[0]), describeServer(both[1]))
	}
	p := j.Problem()
	p.Server = r.Lease.Address
	p.AtRisk = !j.IsAdvisory // Older commands take this reason for an outage.
	return p
}

// mayHarm reports whether the lease may be worse than the other server's offer.
func (r Rivalry) mayHarm() bool {
	isNewcomer := r.IsNewcomer && !r.LaterIsSelective
	shareSubnet := r.Lease.Offer.Overlaps(r.Other.Offer)
	switch {
	case isOwnGateway(r.Lease) && (isNewcomer || !shareSubnet && r.Seniority != Earlier):
		return true
	case !r.OtherGatewayAnswers:
		return false
	case r.LacksGateway: // The site itself may have an isolated subnet, whose leases name no gateway.
		return (isNewcomer || r.Lease.Gateway.IsValid()) && !isRelayed(r.Lease)
	case isNewcomer:
		return true
	case shareSubnet: // Two routers may each serve half of it. One that names itself beside a separate server looks like a home router.
		return isOwnGateway(r.Lease) != isOwnGateway(r.Other)
	}
	return !r.IsRouteUntested
}

// favors reports whether something shows that a is the site's server rather than b, and nothing speaks against that. ifFirst is
// the Seniority with which a was there first. That b names itself as the gateway shows nothing, since many sites' routers do too.
func (r Rivalry) favors(a, b evidence.Server, ifFirst Seniority) bool {
	switch {
	case isOwnGateway(a) && !isOwnGateway(b), isRelayed(b) && !isRelayed(a):
		return false
	case r.Seniority != Together && !r.LaterIsSelective:
		return r.Seniority == ifFirst
	}
	return isRelayed(a) && !isRelayed(b)
}

// givenWrongLease returns the judgement on a silent gateway for a workload with a result of RivalryProblem, which may be zero.
func (j Judgement) givenWrongLease(server entryproblem.Problem) Judgement {
	if server.Reason == "" || !j.MayBe(finding.GatewayDown) && !j.MayBe(finding.WrongRouter) {
		return j
	}
	j.Evidence += "; " + server.Observation
	j.Causes = slices.Clone(j.Causes[:min(len(j.Causes), 2)])
	if server.IsOwn {
		j.Causes = slices.Insert(j.Causes, 0, finding.SecondServer)
	} else { // The lease may be the intended one.
		j.Causes = append(j.Causes, finding.SecondServer)
	}
	return j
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

// describeServer names a server with its MAC address and what it offers. It leaves out a MAC address that is not known.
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

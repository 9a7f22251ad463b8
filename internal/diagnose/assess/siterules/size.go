// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package siterules

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// judgeSize handles a peer that answers.
func judgeSize(o Observation) Judgement {
	fits := o.Passes >= o.MTU && o.Passes > 0
	switch {
	case fits && o.LosesPings:
		return siteReachable("%s answers ARP requests of %d bytes, but no ping, so the way back is not checked", o.peerName(), o.MTU)
	case fits:
		return siteReachable("%s answers packets of %d bytes", o.peerName(), o.MTU)
	case o.Witness.IsValid():
		return smallPeerNote(fmt.Sprintf("%s answers only packets of up to %d bytes, but another host on the VLAN answers those of %d", o.peerName(), o.Passes, o.MTU), o.peerMTU())
	case o.exceedsDeviceMTU():
		return judgeSmallDevice(o)
	case o.Passes == 0:
		return siteReachable("%s answers; the MTU is not checked, since it ignores large probes", o.peerName())
	}
	return judgeSmallPeer(o)
}

func (o Observation) exceedsDeviceMTU() bool { return o.DeviceMTU > 0 && o.DeviceMTU < o.MTU }

func judgeSmallDevice(o Observation) Judgement {
	return largePacketsLost(fmt.Sprintf("the MTU is %d, but only packets of up to %d bytes fit through %s", o.MTU, o.DeviceMTU, o.Device), finding.UplinkMTU)
}

// judgeSmallPeer handles a peer that answers only smaller packets than the MTU. That is a fact about one host, unless something
// else shows that the workloads lose packets.
func judgeSmallPeer(o Observation) Judgement {
	evidence := fmt.Sprintf("the MTU is %d, but %s answers only packets of up to %d bytes", o.MTU, o.peerName(), o.Passes)
	hasShrunk := o.PassedBefore > o.Passes
	if hasShrunk {
		evidence += ", although it has answered larger ones before"
	}
	switch {
	case hasShrunk && o.IsLimitShared:
		return largePacketsLost(evidence+", and another host has the same limit", finding.SwitchMTU)
	case o.IsLimitShared:
		return largePacketsLost(evidence+", and so does another host", finding.SwitchMTU, o.peerMTU())
	case o.IsRouted, hasShrunk && o.needsPeer(): // On layer2, all traffic with the site goes through the peer.
		return largePacketsLost(evidence, finding.SwitchMTU, finding.GatewayMTU)
	}
	return smallPeerNote(evidence, o.peerMTU(), finding.SwitchMTU)
}

func (o Observation) peerMTU() finding.Candidate {
	if o.PeerRole == RoleGateway {
		return finding.GatewayMTU
	}
	return finding.HostMTU
}

func largePacketsLost(evidence string, causes ...finding.Candidate) Judgement {
	return Judgement{Verdict: sitereport.Unreachable, Reason: podevent.LargePacketsLost, Evidence: evidence, Causes: causes}
}

func smallPeerNote(evidence string, causes ...finding.Candidate) Judgement {
	return Judgement{Verdict: sitereport.Reachable, Reason: podevent.LargePacketsLost, Evidence: evidence, Causes: causes, IsAdvisory: true}
}

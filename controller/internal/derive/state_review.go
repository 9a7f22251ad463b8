// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ReviewRequests says for each request whether a grant could allow it. The ports may be in any zone.
func (st *State) ReviewRequests(requests []evidence.GrantRequest) []evidence.GrantReview {
	reviews := make([]evidence.GrantReview, len(requests))
	for i, r := range requests {
		k := rowgroup.Port(r.NADKey, r.Namespace, r.Pod)
		if refusal := st.ReviewRequest(k, &r.Static); refusal != nil {
			reviews[i] = evidence.GrantReview{Refusal: refusal, LacksGrant: st.ProposeGrant(k, &r.Static) != nil, Subnets: st.GrantedSubnets(k)}
			reviews[i].Gateways = st.ranges.Gateways(st.NetworkOf(k))
			reviews[i].IsGranted = st.IsGranted(k, &r.Static)
		}
	}
	return reviews
}

// IsGranted reports whether the present grants allow a port's request.
func (st *State) IsGranted(k rowgroup.Key, request *podnet.Static) bool {
	return st.Serves(k.NAD()) && st.ranges.Allow(st.NetworkOf(k), k.Namespace(), request)
}

// GrantedSubnets returns the subnets that the grants of a port's network name.
func (st *State) GrantedSubnets(k rowgroup.Key) []netip.Prefix {
	return st.ranges.Subnets(st.NetworkOf(k))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"
	"strconv"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// rule is an ingress or egress rule of a policy on a network.
type rule struct {
	traffic
	network Network
	policy  id
	// group is the name of the port group whose ports the rule applies to.
	group     string
	direction Direction
	index     int
}

// end has some peers of a rule, and their ACL's value of idBlock.
type end struct {
	block string
	peers addresses // nil for any address
}

// ends returns the peers of a rule: any address, or the pods in address sets and the address blocks. It returns none if
// the exceptions leave nothing of the blocks, or if the network doesn't have their version of IP.
func (r rule) ends(pods addresses) []end {
	if r.any {
		return []end{{block: blockNone}}
	}
	var out []end
	if len(pods) > 0 {
		out = append(out, end{blockNone, pods})
	}
	if blocks := r.addBlocks(r.network, addresses{}); len(blocks) > 0 {
		out = append(out, end{blockAll, blocks})
	}
	return out
}

// allowances returns what a rule allows, except for its named ports.
func (r rule) allowances(ends []end) (out []allowance) {
	for _, e := range ends {
		for _, l := range r.l4 {
			out = append(out, r.allow(e, l))
		}
	}
	return out
}

// allowance is the part of a rule that one ACL allows.
type allowance struct {
	network   Network
	group     string
	direction Direction
	peers     addresses // nil for any address
	l4        l4
	identity  []id
}

// allow returns the allowance for some peers and ports of a rule. further is added to its identity.
func (r rule) allow(e end, l l4, further ...id) allowance {
	identity := []id{r.policy, {idDirection, string(r.direction)}, {idGress, strconv.Itoa(r.index)}, {idProtocol, l.protocol}, {idBlock, e.block}}
	return allowance{network: r.network, group: r.group, direction: r.direction, peers: e.peers, l4: l, identity: slices.Concat(identity, further)}
}

func (a allowance) acl() nbdb.ACL {
	match := and(a.peerMatch(a.direction), a.l4.match(destination), a.direction.of(a.group))
	return policyACL(a.group, a.direction, priorityAllow, match, actionAllowRelated, a.network.externalIDs(ownerPolicy, a.identity...))
}

// peerMatch returns a match for packets from (ingress) or to (egress) the peers.
func (a allowance) peerMatch(d Direction) string {
	switch {
	case a.peers != nil:
		return a.peers.match(d.peer())
	case a.network.IPv6:
		return "(ip4 || ip6)"
	}
	return "ip4"
}

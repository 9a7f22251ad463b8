// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// Direction is the direction of traffic from the pod's point of view.
type Direction string

// The two directions, named as in the policyTypes of a policy.
const (
	Ingress Direction = "Ingress"
	Egress  Direction = "Egress"
)

// Directions returns both directions.
func Directions() []Direction { return []Direction{Ingress, Egress} }

// Priorities of the ACLs of policies.
const (
	priorityStrayReset = 1002
	priorityAllow      = 1001
	priorityDeny       = 1000
)

// Actions of ACLs.
const (
	actionAllow        = "allow"
	actionAllowRelated = "allow-related"
	actionDrop         = "drop"
)

// of returns a match for packets to (ingress) or from (egress) the ports of a port group.
func (d Direction) of(group string) string {
	if d == Ingress {
		return "outport == @" + group
	}
	return "inport == @" + group
}

// Opposite returns the direction of the replies.
func (d Direction) Opposite() Direction {
	if d == Ingress {
		return Egress
	}
	return Ingress
}

// peer returns the end of a packet, source or destination, that has the peer's address.
func (d Direction) peer() string {
	if d == Ingress {
		return source
	}
	return destination
}

// Ends of a packet, as in OVN's fields ip4.src and ip4.dst.
const (
	source      = "src"
	destination = "dst"
)

// either returns a match for packets that at least one of the matches accepts. It needs at least one match.
func either(matches []string) string {
	if len(matches) == 1 {
		return matches[0]
	}
	return "(" + strings.Join(matches, " || ") + ")"
}

// and returns a match for packets that all of the matches accept. An empty match accepts all packets.
func and(matches ...string) string {
	return strings.Join(slices.DeleteFunc(matches, func(m string) bool { return m == "" }), " && ")
}

// acl returns an ACL on a port group or a switch. For egress, it applies before load balancing.
func acl(group string, d Direction, priority int, match, action string, externalIDs map[string]string) nbdb.ACL {
	out := nbdb.ACL{
		Name:        guardACLName(externalIDs),
		On:          group,
		Direction:   "from-lport",
		Priority:    priority,
		Match:       match,
		Action:      action,
		ExternalIDs: externalIDs,
	}
	if d == Ingress {
		out.Direction = "to-lport"
	}
	return out
}

// policyACL returns an ACL of a policy, with a name for logs. For egress, it applies after load balancing.
func policyACL(group string, d Direction, priority int, match, action string, externalIDs map[string]string) nbdb.ACL {
	out := acl(group, d, priority, match, action, externalIDs)
	if d == Egress {
		out.Options = map[string]string{"apply-after-lb": "true"}
	}
	out.Name = policyACLName(externalIDs)
	return out
}

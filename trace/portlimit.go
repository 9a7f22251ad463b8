// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import "fmt"

// PortUsage says how close a VLAN is to the number of ports that a broadcast can reach on one node.
type PortUsage struct {
	Count int `json:"count"`
	// Limit is 0 for none. Unless it is Enforced, the daemon only warns from there on.
	Limit    int  `json:"limit,omitempty"`
	Enforced bool `json:"enforced,omitempty"`
	// Origin says where Limit comes from.
	Origin string `json:"origin"`
}

func lookAtPortLimit(a *attachment) Finding {
	const remedy = "move pods on this VLAN or overlay to other nodes; docs/limits.md explains the limit and the node daemon's --max-ports"
	switch {
	case a.Node == nil:
		return unknown(notAsked)
	case a.add != nil && a.add.NodeFull:
		return failed(remedy, "%s", a.add.Error)
	case a.Node.Ports == nil:
		return unknown("the node's daemon has not counted its ports")
	}
	u := a.Node.Ports
	usage := fmt.Sprintf("%d of %d ports in use (%s)", u.Count, u.Limit, u.Origin)
	if !u.Enforced {
		usage = fmt.Sprintf("%d in use, with no limit enforced (%s)", u.Count, u.Origin)
	}
	switch {
	case u.Limit == 0 || u.Count < u.Limit:
		return ok("%s", usage)
	case !u.Enforced:
		return warning(remedy, "%s; with this many ports, Open vSwitch may drop broadcasts", usage)
	case u.Count == u.Limit:
		return warning(remedy, "%s; the node refuses further pods", usage)
	}
	return failed(remedy, "%s; Open vSwitch may be dropping broadcasts for all of them", usage)
}

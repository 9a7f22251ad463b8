// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"fmt"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// PortUsage says how close a VLAN is to the number of ports that a broadcast can reach on one node.
type PortUsage struct {
	Count int `json:"count"`
	// Limit is 0 for none. Unless it is Enforced, the daemon only warns from there on.
	Limit    int  `json:"limit,omitempty"`
	Enforced bool `json:"enforced,omitempty"`
	// Origin says where Limit comes from.
	Origin string `json:"origin"`
	// Backlog is nil unless the node's kernel may drop broadcasts for these ports.
	Backlog *SmallBacklog `json:"backlog,omitempty"`
}

// BacklogSysctl limits how many frames wait for one processor. With the kernel's datapath, each copy of a broadcast is one.
const BacklogSysctl = "net.core.netdev_max_backlog"

// SmallBacklog says that the Value of a node's BacklogSysctl is too small for the Ports that get each broadcast.
type SmallBacklog struct {
	Ports       int `json:"ports"`
	Value       int `json:"value"`
	Recommended int `json:"recommended"`
}

// Problem describes the value and its effect.
func (b SmallBacklog) Problem() string {
	return fmt.Sprintf("the node's %s is %d, too small for the %d ports that get each broadcast, so some pods miss broadcasts that arrive together, such as ARP and DHCP",
		BacklogSysctl, b.Value, b.Ports)
}

// Remedy names the value to set.
func (b SmallBacklog) Remedy() string {
	return fmt.Sprintf("set the sysctl %s=%d on the node", BacklogSysctl, b.Recommended)
}

func lookAtPortLimit(a *attachment) Result {
	found := lookAtPortCount(a)
	if a.Node == nil || a.Node.Ports == nil || a.Node.Ports.Backlog == nil {
		return found
	}
	small := a.Node.Ports.Backlog
	if found.Verdict == OK {
		return warning(small.Remedy(), "%s; %s", found.Observations[0].Text, small.Problem()).as(podevent.NodeBacklogTooSmall)
	}
	found.Observations[0].Text += "; " + small.Problem()
	found.Remedies[0].Text += "; " + small.Remedy()
	return found
}

func lookAtPortCount(a *attachment) Result {
	const remedy = "move pods on this VLAN or overlay to other nodes; docs/reference/limits.md explains the limit and the node daemon's --max-ports"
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

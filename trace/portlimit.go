// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package trace

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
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

// SmallBacklog says that the Value of a node's BacklogSysctl is too small for the Ports that get each broadcast.
type SmallBacklog struct {
	Ports       int `json:"ports"`
	Value       int `json:"value"`
	Recommended int `json:"recommended"`
}

// BacklogSysctl is the sysctl that SmallBacklog is about.
const BacklogSysctl = evidence.BacklogSysctl

// Finding compares the number of ports with the limit.
func (u PortUsage) Finding() Finding {
	return findingOf(assess.CheckPortUsage(convert[evidence.PortUsage](u)))
}

// Problem describes the value and its effect.
func (b SmallBacklog) Problem() string { return convert[evidence.SmallBacklog](b).Problem() }

// Remedy names the value to set.
func (b SmallBacklog) Remedy() string { return convert[evidence.SmallBacklog](b).Remedy() }

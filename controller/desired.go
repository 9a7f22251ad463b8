// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// External_ids that OVN-Kubernetes puts on the same rows.
const (
	idTopology = "k8s.ovn.org/topology"
	idNAD      = "k8s.ovn.org/nad"
)

// idPlugin has, on each switch and pod's port, the controller's CNI plugin. OVN copies it into the
// southbound database, where the controller finds its own ports by it.
const idPlugin = "ovn-dhcp-ipam/plugin"

// idOwnNetwork takes the place of nbdb.NetworkKey with any plugin type but the default.
const idOwnNetwork = "ovn-dhcp-ipam/network"

// idClient has the DHCP client identifier of a port that doesn't use the default one.
const idClient = "ovn-dhcp-ipam/dhcp-client-id"

// idSettings has the settings of a network, on its switch.
const idSettings = "ovn-dhcp-ipam/settings"

// Port types and options of OVN (ovn-nb(5), Logical_Switch_Port).
const (
	typeLocalnet      = "localnet"
	optionNetworkName = "network_name"
	// optionNoAnnouncement is set on the ports of guests.
	optionNoAnnouncement = "disable_garp_rarp"
)

type outcome struct {
	rows nbdb.Rows
	// keep leaves existing rows as they are, because too little is known to change them.
	keep     bool
	problems []problem
	// former is the address that the pod's node must be told before the port is created; nil for none.
	former *former
	// migration is the state of a virtual machine's port in a migration.
	migration migration
	// addrs are the addresses of a port by which policies know it.
	addrs []netip.Addr
}

// desired returns the rows that a group should have. It depends on the inputs alone.
func (in *inputs) desired(k key) (out outcome) {
	switch k.group {
	case groupNetwork:
		out = in.desiredNetwork(k)
	case groupPort:
		out = in.desiredPort(k)
	case groupPolicy:
		out.rows = in.policyObjects.compiled.get(k).compiled.Rows
		out.problems = in.policyObjects.incompleteSets(k)
	case groupDeny:
		out = in.policyObjects.desiredDeny(k)
	case groupSet:
		out = in.policyObjects.desiredSet(k)
	case groupQoS:
		out = in.policyObjects.desiredQoS(k)
		out.problems = in.policyObjects.incompleteSets(k)
	case groupOptions:
		out = in.desiredOptions(k)
	}
	in.members.fill(&out.rows)
	return out
}

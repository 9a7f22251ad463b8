// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// On a layer2 network, a node's daemon needs a logical port to send packets without a pod: a late DHCP RELEASE, an
// address probe, or a search for DHCP servers. This node port is created with the node's first pod on the network. It
// remains after the last pod, whose RELEASE may still have to be sent, and is deleted with the node or the network.
// On layer3, each node with a subnet has its port from the start.

// NodePorts derives the logical ports that node daemons use on layer2 networks.
type NodePorts struct {
	objects  *input.Objects
	rows     *nbrows.Existing
	members  *nbrows.Memberships
	networks *netdef.Networks
}

// NewNodePorts returns the rules for the ports of node daemons.
func NewNodePorts(in input.Facts, nets *netdef.Networks) *NodePorts {
	return &NodePorts{
		objects:  in.Objects,
		rows:     in.Rows,
		members:  in.Members,
		networks: nets,
	}
}

// Memberships records that a pod's network needs a logical port for the daemon of the pod's node. The result is
// an element of a member list that exists only in memory.
func (np *NodePorts) Memberships(k rowgroup.Key, p *input.Pod, network string) []nbrows.Membership {
	if p.Node == "" || !np.networks.LayoutOfPort(k).HasNodePorts() || np.objects.LocationOf(p) != input.InOurZone {
		return nil
	}
	group := rowgroup.NodePort(network, p.Node)
	return []nbrows.Membership{{Group: group, Row: group.String(), Element: k.PortName()}}
}

// Desired returns the row of the port that a node's daemon has on a network.
func (np *NodePorts) Desired(k rowgroup.Key) derived.Outcome {
	network, node := k.Network(), k.Name()
	exists := np.rows.Get(k).Present
	nads := np.networks.Served.Get(network)
	if len(nads) == 0 {
		return derived.Outcome{Keep: exists && (nads != nil || np.rows.ByNetwork.Has(network))}
	}
	layout := np.networks.LayoutOf(nads[0].Conf)
	wanted := slices.Contains(layout.NodesWithEarlyPort(), node) || np.members.HasMembers(k.String()) || exists && !np.objects.IsNodeMissing(node)
	if !wanted || !layout.HasNodePorts() || np.rows.HasOtherTopology(nads[0].Conf) {
		return derived.Outcome{}
	}
	if np.rows.Topologies.Get(network) != nads[0].Conf.Topology {
		return derived.Outcome{Keep: true} // wait until the switch exists
	}
	names := topology.OverlayOf(nads[0].Conf.Topology, network)
	mac := names.NodePortMAC(node).String()
	return derived.Outcome{Rows: nbdb.Rows{Ports: []nbdb.Port{{
		Name:         names.NodePort(node),
		Switch:       names.Switch(),
		Addresses:    []string{mac},
		PortSecurity: []string{mac}, // no IP address, because a RELEASE is sent from the address that it releases
		Options:      map[string]string{"requested-chassis": np.objects.ChassisOfNode(node)},
		ExternalIDs:  map[string]string{nbrows.OwnNetworkKey: network, nbdb.OwnTopologyKey: nbdb.OwnTopology},
	}}}}
}

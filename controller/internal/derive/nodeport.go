// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// On a layer2 network, a node's daemon needs a logical port to speak without a pod: for a late RELEASE, a probe or a
// survey. This node port comes with the node's first pod. It outlasts the last one, whose RELEASE may still be due, and
// goes with the node or the network.

// nodePortMemberships says that a pod's port needs a node port. No row has the membership's name.
func (st *State) nodePortMemberships(k rowgroup.Key, p *pod, network string) []membership {
	if p.node == "" || !st.networks.layoutFor(k).hasNodePorts() {
		return nil
	}
	group := rowgroup.NodePort(network, p.node)
	return []membership{{group, group.String(), k.PortName()}}
}

func (st *State) desiredNodePort(k rowgroup.Key) Outcome {
	network, node := k.Network(), k.Name()
	exists := st.Exists(k)
	nads := st.networks.served.Get(network)
	if len(nads) == 0 {
		return Outcome{Keep: exists && (nads != nil || st.rows.byNetwork.Has(network))}
	}
	wanted := st.members.has(k.String()) || exists && !st.objects.lacksNode(node)
	if !wanted || !st.networks.layoutOf(nads[0].conf).hasNodePorts() {
		return Outcome{}
	}
	if st.rows.topologies.Get(network) != nads[0].conf.Topology {
		return Outcome{Keep: true} // until the switch is there
	}
	names := topology.Layer2(network)
	mac := names.NodePortMAC(node).String()
	return Outcome{Rows: nbdb.Rows{Ports: []nbdb.Port{{
		Name:         names.NodePort(node),
		Switch:       names.Switch(),
		Addresses:    []string{mac},
		PortSecurity: []string{mac}, // a RELEASE comes from the address that it gives back
		Options:      map[string]string{"requested-chassis": st.objects.chassis(node)},
		ExternalIDs:  map[string]string{OwnNetworkKey: network, nbdb.OwnTopologyKey: nbdb.OwnTopology},
	}}}}
}

// countNodePort adds an existing node port to the indexes if n is 1, and removes it if n is -1.
func (rows *existingRows) countNodePort(k rowgroup.Key, n int) {
	rows.nodePortsByNetwork.Add(k.Network(), k.Name(), n)
	rows.nodePortsByMAC.Add(topology.Layer2(k.Network()).NodePortMAC(k.Name()).String(), k.Name(), n)
}

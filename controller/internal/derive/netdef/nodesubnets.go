// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The subnets of a layer3 network's nodes have a derivation of their own, because each node's first and last lease makes it due.

// UpdateNodeSubnets decides again which subnets the nodes of a network have. k is a key of rowgroup.KindNodeSubnets.
func (nets *Networks) UpdateNodeSubnets(k rowgroup.Key) {
	network := k.Network()
	nads := slices.SortedFunc(slices.Values(nets.Served.Get(network)), (*input.NAD).CompareAge)
	if len(nads) == 0 || nads[0].Conf.Topology != podnet.TopologyLayer3 {
		nets.changed = nets.NodeSubnets.Set(network, nodesubnet.Decision{}, false) || nets.changed
		nets.derivations.End(k)
		return
	}
	whole, _ := netip.ParsePrefix(nads[0].Settings().Subnet)
	leases := nets.withoutForeignLeases(network, nets.leasesOn(network, nads))
	var lists []nodesubnet.List
	for _, n := range nads {
		lists = append(lists, n.NodeSubnets)
	}
	if isPlaceholder(nads[0]) {
		lists = []nodesubnet.List{listOfPlaceholder(nads[0], leases)}
	}
	nets.changed = nets.NodeSubnets.Set(network, nodesubnet.Decide(whole, lists, leases), true) || nets.changed
}

// withoutForeignLeases leaves out the leases on this zone's node that can't have come through its router, but are from a wrong scope.
// The other zones follow as soon as the pod's entry says that its address is rejected.
func (nets *Networks) withoutForeignLeases(network string, leases []nodesubnet.Lease) []nodesubnet.Lease {
	own, written := nets.objects.OwnNode(), nets.rows.Get(rowgroup.Network(network)).Settings()
	if written.Topology != podnet.TopologyLayer3 {
		return leases
	}
	subnet := maps.Collect(written.SubnetsByNode())[own]
	return slices.DeleteFunc(leases, func(l nodesubnet.Lease) bool {
		return l.Node == own && l.Subnet.IsValid() && !l.Subnet.Overlaps(subnet)
	})
}

// listOfPlaceholder returns the last known subnets of the nodes that have pods, since a pod that has lost its lease needs another.
func listOfPlaceholder(n *input.NAD, leases []nodesubnet.Lease) nodesubnet.List {
	hasPods := map[string]bool{}
	for _, l := range leases {
		hasPods[l.Node] = true
	}
	list := nodesubnet.ListOf(n.Name, n.Conf)
	list.Items = slices.DeleteFunc(list.Items, func(item nodesubnet.Item) bool { return !hasPods[item.Node] })
	return list
}

// withLastKnownNodeSubnets adds the subnets that the port records name, or else the network's switch, to its known settings.
func (nets *Networks) withLastKnownNodeSubnets(network string, known netsettings.Settings) netsettings.Settings {
	byNode := map[string]netip.Prefix{}
	for _, s := range append([]netsettings.Settings{nets.rows.LastKnownSettings(network)}, nets.rows.RecordedSettings(network)...) {
		if s.Topology == known.Topology && s.Subnet == known.Subnet {
			maps.Insert(byNode, s.SubnetsByNode())
		}
	}
	return known.WithNodeSubnets(byNode)
}

// SettingsToStore returns the settings that are in force on the network of a served NAD.
func (nets *Networks) SettingsToStore(n *input.NAD) netsettings.Settings {
	if n.Conf.Topology != podnet.TopologyLayer3 {
		return n.Settings()
	}
	return n.Settings().WithNodeSubnets(nets.NodeSubnets.Get(n.Conf.Name).Subnets)
}

// nodeSubnetProblems returns the problems of the NADs with items in ipam.relay.nodeSubnets that don't apply.
func (nets *Networks) nodeSubnetProblems() (problems []problem.Problem) {
	for network, d := range nets.NodeSubnets.All() {
		if nads := nets.Served.Peek(network); len(nads) == 0 || isPlaceholder(nads[0]) {
			continue
		}
		for nad, messages := range d.Problems() {
			for reason, message := range messages {
				problems = append(problems, problem.New(object.NAD(nad), reason, message))
			}
		}
	}
	return problems
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package switchrows

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/learning"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Switches derives the rows that belong to a network as a whole, beginning with its logical switch.
type Switches struct {
	objects  *input.Objects
	rows     *nbrows.Existing
	networks *netdef.Networks
	learner  *learning.Learner
	guards   *Guards
}

// NewSwitches returns the rules for the rows of networks.
func NewSwitches(in input.Facts, nets *netdef.Networks, learner *learning.Learner, guards *Guards) *Switches {
	return &Switches{
		objects:  in.Objects,
		rows:     in.Rows,
		networks: nets,
		learner:  learner,
		guards:   guards,
	}
}

// DesiredNetwork returns the rows of a network as long as a NAD defines it. If the topology has changed, it returns no
// rows until the old ones are deleted.
func (sw *Switches) DesiredNetwork(k rowgroup.Key) derived.Outcome {
	nads := sw.networks.Served.Get(k.Network())
	if len(nads) == 0 {
		return derived.Outcome{Keep: nads != nil}
	}
	if sw.rows.HasOtherTopology(nads[0].Conf) {
		return derived.Outcome{}
	}
	sw.rows.NetworksBySwitch.DependOn(podnet.SwitchName(k.Network())) // another network may block the name until it is gone
	return sw.networkRows(nads[0])
}

// DesiredTransit returns the rows that join the zones of a layer2 or layer3 network.
func (sw *Switches) DesiredTransit(k rowgroup.Key) derived.Outcome {
	out := sw.networks.Transits.Desired(k.Network())
	protectFromNodeCleanup(out.Rows, k.Network())
	return out
}

// networkRows returns the rows of a network: its switch, the rows that connect it to the physical network, the ACLs
// against spoofing and, if needed, the router that learns guests' addresses from ARP.
func (sw *Switches) networkRows(n *input.NAD) derived.Outcome {
	conf := n.Conf
	out := sw.networks.LayoutOf(conf).SiteRows(nbdb.Switch{
		Name: topology.Of(conf.Topology, conf.Name).Switch,
		ExternalIDs: map[string]string{
			sw.networks.IDPrefix + "network": conf.Name,
			sw.networks.IDPrefix + "role":    podnet.RoleSecondary,
			nbrows.TopologyKey:               conf.Topology,
			nbrows.PluginKey:                 sw.objects.Plugin,
			nbrows.SettingsKey:               sw.networks.SettingsToStore(n).String(),
		},
	})
	rows := &out.Rows
	guards := sw.guards.antiSpoofingRows(n)
	rows.PortGroups, rows.AddressSets = guards.PortGroups, guards.AddressSets
	rows.ACLs = append(rows.ACLs, guards.ACLs...)
	if sw.learner.HasLearningRouter(conf.Name) {
		learner := sw.learner.LearningRouterRows(conf.Name)
		rows.Routers = append(rows.Routers, learner.Routers...)
		rows.RouterPorts = append(rows.RouterPorts, learner.RouterPorts...)
		rows.RouterPolicies = learner.RouterPolicies
		rows.Ports = append(rows.Ports, learner.Ports...)
		rows.AddressSets = append(rows.AddressSets, learner.AddressSets...)
		rows.ACLs = append(rows.ACLs, learner.ACLs...)
	}
	protectFromNodeCleanup(out.Rows, conf.Name)
	return out
}

// protectFromNodeCleanup keeps ovnkube-controller from deleting a network's switches and routers as leftovers of a
// deleted node. It takes a switch or router for the gateway of such a node by its name, unless nbdb.NetworkKey is set.
// As long as k8s.ovn.org/role is not set as well, that key doesn't make the row look like one of a stale network.
//
// ovnkube-controller also takes any switch that has other_config and lacks that key for a deleted node's. On such a
// switch, the key gets a value that no network has, and nbrows.TopologyKey is removed, because some versions use these two keys
// to find the switches of stale networks.
func protectFromNodeCleanup(rows nbdb.Rows, network string) {
	for _, s := range rows.Switches {
		if strings.HasPrefix(s.Name, "ext_") {
			s.ExternalIDs[nbdb.NetworkKey] = network
		}
		mayHaveOtherConfig := len(s.OtherConfig) > 0 || segment.Of(s.ExternalIDs[nbrows.TopologyKey], network, "", 0).IsRouted()
		if mayHaveOtherConfig && s.ExternalIDs[nbrows.OwnNetworkKey] != "" {
			s.ExternalIDs[nbdb.NetworkKey] = "ovn-dhcp-ipam/" + network
			delete(s.ExternalIDs, nbrows.TopologyKey)
		}
	}
	for _, r := range rows.Routers {
		if strings.HasPrefix(r.Name, "GR_") {
			r.ExternalIDs[nbdb.NetworkKey] = network
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// With a zone on each node, a transit switch joins the zones' switches of a layer2 network. It has one port for each node, and
// learns which MAC addresses are behind it. So a pod needs no row in other zones, and nobody has to allocate tunnel keys.
//
//	pods ── switch ── transit switch ══ tunnel ══ transit switch ── switch ── pods, router
//
// On a layer3 network it joins the zones' routers instead (layer3.go). Their addresses follow from the nodes' IDs, so it learns nothing.

// Keys of external_ids.
const (
	// usedByKey is on the port of a node that has had a pod, and names the node. Such a port stays until the node is deleted, since
	// its daemon may still have to send a RELEASE.
	usedByKey = "ovn-dhcp-ipam/used-by"
	// nadsKey lists the network's NADs on the transit switch, separated by spaces. A zone without pods of its own needs them in
	// order to keep the router after the NADs have been deleted.
	nadsKey = "ovn-dhcp-ipam/nads"
)

const optionTunnelKey = "requested-tnl-key"

// locationAgeSeconds is how many seconds a transit switch remembers behind which node a silent MAC address is.
const locationAgeSeconds = "300"

// transitLayout is what the Layout of a network with a transit switch has in addition.
type transitLayout interface {
	// transitUsers returns the nodes whose pods may need the transit switch.
	transitUsers() sets.Set[string]
	// connectOwnPort joins the port of this zone's node to the network's other rows.
	connectOwnPort(port *nbdb.Port)
	// remoteAddresses returns the addresses column for the port of another zone's node.
	remoteAddresses(node string) []string
	// routerLocation says behind which port the pods' router is. It is nil if each zone has its own.
	routerLocation(switchKey int) *derived.RouterLocation
}

var _, _ transitLayout = zonedLayer2Layout{}, layer3Layout{}

// Transits derives the transit switches.
type Transits struct {
	nets    *Networks
	written *derivation.Map[string, writtenTransit] // by network
}

// writtenTransit is what the rows of a transit switch remember.
type writtenTransit struct{ nads, usedBy []string }

func newTransits(nets *Networks) *Transits {
	return &Transits{nets: nets, written: facts.NewMap[string, writtenTransit](nets.derivations, derivation.DeepEqual)}
}

// Remember stores what a network's existing transit switch says.
func (t *Transits) Remember(network string, rows nbdb.Rows) {
	var w writtenTransit
	for _, s := range rows.Switches {
		w.nads = strings.Fields(s.ExternalIDs[nadsKey])
	}
	for _, p := range rows.Ports {
		if node := p.ExternalIDs[usedByKey]; node != "" {
			w.usedBy = append(w.usedBy, node)
		}
	}
	slices.Sort(w.usedBy)
	t.written.Set(network, w, !rows.Empty())
}

// ConfOf returns the configuration of a network that needs a transit switch, or else nil.
func (t *Transits) ConfOf(network string) *podnet.NetConf {
	nads := t.nets.Served.Get(network)
	if !t.nets.objects.HasZones() || len(nads) == 0 || nads[0].Conf.DHCP.Relay == nil {
		return nil
	}
	return nads[0].Conf
}

// layoutOf returns the layout of a configuration that ConfOf has returned.
func (t *Transits) layoutOf(conf *podnet.NetConf) transitLayout {
	return t.nets.LayoutOf(conf).(transitLayout)
}

// nadsWithPods returns those NADs of a network's transit switch that have attached pods in any zone.
func (t *Transits) nadsWithPods(network string) []string {
	return slices.DeleteFunc(slices.Clone(t.written.Get(network).nads), func(nad string) bool {
		return !t.nets.ports.AttachedNADs.Has(nad) || t.hasLeft(nad, network)
	})
}

// hasLeft reports whether a NAD names another network, and its pods' zones have had the time to say that they stay on this one.
func (t *Transits) hasLeft(nad, network string) bool {
	n := t.nets.objects.NADs.Get(nad)
	return n != nil && n.Conf != nil && n.Conf.Name != network && n.Legacy == nil && !t.nets.awaitsRecords(n)
}

// IsInUse reports whether a network has a transit switch, and pods in any zone.
func (t *Transits) IsInUse(network string) bool { return len(t.nadsWithPods(network)) > 0 }

// orphans returns the networks that are in use, but have no served NAD.
func (t *Transits) orphans(served map[string]ServedNADs) (networks []string) {
	for network := range t.written.All() {
		if len(served[network]) == 0 && t.IsInUse(network) {
			networks = append(networks, network)
		}
	}
	return networks
}

// UsedBy returns the nodes that have had a pod on a layer2 network, or that have a subnet on a layer3 network.
func (t *Transits) UsedBy(network string) []string { return t.written.Get(network).usedBy }

// nadsOf returns the NADs whose pods may be on a network.
func (t *Transits) nadsOf(network string) []string {
	isServed := func(nad string) bool { return t.nets.NADs.Get(nad).Conf != nil } // perhaps on another network by now
	nads := sets.New(slices.DeleteFunc(t.nadsWithPods(network), isServed)...)
	nads.Insert(slices.Collect(t.nets.rows.NADsByNetwork.Get(network))...)
	for _, n := range t.nets.Served.Get(network) {
		if t.nets.NADs.Get(n.Name).Network == network { // a placeholder may have the name of a NAD that has moved
			nads.Insert(n.Name)
		}
	}
	return sets.List(nads)
}

// nodesOf returns the nodes that need a port, and the transitUsers of the network.
func (t *Transits) nodesOf(conf *podnet.NetConf, layout transitLayout) (all []string, used sets.Set[string]) {
	used = layout.transitUsers()
	all = sets.List(used.Clone().Insert(conf.DHCP.Relay.Nodes...).Insert(t.nets.objects.OwnNode()))
	return slices.DeleteFunc(all, t.nets.objects.IsNodeMissing), used
}

// Desired returns a network's transit switch with its ports.
func (t *Transits) Desired(network string) derived.Outcome {
	conf := t.ConfOf(network)
	if conf == nil {
		return derived.Outcome{Keep: t.nets.objects.HasZones() && segment.Of(t.nets.rows.Topologies.Get(network), network, "", 0).IsRouted()}
	}
	names := topology.OverlayOf(conf.Topology, network)
	key := names.TunnelKey(conf.DHCP.Relay.TunnelKey)
	rows := nbdb.Rows{Switches: []nbdb.Switch{{
		Name:        names.Transit(),
		OtherConfig: map[string]string{"interconn-ts": names.Transit(), optionTunnelKey: strconv.Itoa(key), "fdb_age_threshold": locationAgeSeconds},
		ExternalIDs: map[string]string{nbrows.OwnNetworkKey: network, nbrows.PluginKey: t.nets.objects.Plugin, nadsKey: strings.Join(t.nadsOf(network), " ")},
	}}}
	layout := t.layoutOf(conf)
	nodes, used := t.nodesOf(conf, layout)
	for _, node := range nodes {
		if !t.nets.gateways.lacksID(node) {
			rows.Ports = append(rows.Ports, t.portOf(conf, layout, node, used.Has(node)))
		}
	}
	return derived.Outcome{Rows: rows, Router: layout.routerLocation(key)}
}

func (t *Transits) portOf(conf *podnet.NetConf, layout transitLayout, node string, isUsed bool) nbdb.Port {
	names := topology.OverlayOf(conf.Topology, conf.Name)
	port := nbdb.Port{
		Name:        names.TransitPort(node),
		Switch:      names.Transit(),
		Options:     map[string]string{optionTunnelKey: strconv.Itoa(t.nets.objects.IDOfNode(node))},
		ExternalIDs: map[string]string{nbrows.OwnNetworkKey: conf.Name, nbdb.OwnTopologyKey: nbdb.OwnTopology},
	}
	if isUsed {
		port.ExternalIDs[usedByKey] = node
	}
	if node == t.nets.objects.OwnNode() {
		layout.connectOwnPort(&port)
		return port
	}
	port.Type = "remote"
	port.Addresses = layout.remoteAddresses(node)
	port.Options["requested-chassis"] = t.nets.objects.ChassisOfNode(node)
	return port
}

// Faults says why this zone can't exchange frames with some of a network's nodes. conf is a result of ConfOf.
func (t *Transits) Faults(conf *podnet.NetConf) (faults []string) {
	byID := map[int]string{}
	nodes, _ := t.nodesOf(conf, t.layoutOf(conf))
	for _, node := range nodes {
		id := t.nets.objects.IDOfNode(node)
		switch {
		case id == 0:
			faults = append(faults, missingID(node))
		case byID[id] != "":
			faults = append(faults, fmt.Sprintf("nodes %q and %q both have %s=%d", byID[id], node, input.NodeIDAnnotation, id))
		case t.nets.gateways.assessNode(conf, node).unregistered:
			faults = append(faults, fmt.Sprintf("the southbound database of zone %s has no chassis for node %q", t.nets.objects.Zone, node))
		}
		byID[id] = node
	}
	return faults
}

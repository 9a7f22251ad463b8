// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// existingRows summarizes and indexes our rows in the northbound database, as last seen.
type existingRows struct {
	*factMap[rowgroup.Key, storedSummary] // read through Get and Peek
	// These indexes return the keys of ports.
	byMAC, byClient, byNetwork index[rowgroup.Key]
	byOptions                  index[rowgroup.Key] // by the UUID of their DHCP_Options row
	// These indexes return names.
	networksByNAD, nadsByNetwork       index[string] // only the pairs of NAD and network that have ports
	nadsByPrefix                       index[string] // the NADs that have ports, by the prefix of their names
	networksBySwitch, networksByPolicy index[string]
	nodePortsByNetwork, nodePortsByMAC index[string] // the names of the nodes

	// These indexes are built from the backup copies of ports' rows in the pods' annotations. These copies are also
	// counted in byNetwork, networksByNAD, nadsByNetwork, nadsByPrefix and networksByPolicy.
	recordedNetworks index[string]          // all under the key ""
	recordedSettings index[networkSettings] // by network

	topologies *factMap[string, string] // by network, if it has a switch

	portGauge *prometheus.GaugeVec // counts the ports by what their port security allows
}

func newExistingRows(d *graph) *existingRows {
	return &existingRows{
		factMap:            facts.NewMap[rowgroup.Key, storedSummary](d, nil),
		byMAC:              facts.NewIndex[rowgroup.Key](d),
		byClient:           facts.NewIndex[rowgroup.Key](d),
		byNetwork:          facts.NewIndex[rowgroup.Key](d),
		byOptions:          facts.NewIndex[rowgroup.Key](d),
		networksByNAD:      facts.NewIndex[string](d),
		nadsByNetwork:      facts.NewIndex[string](d),
		nadsByPrefix:       facts.NewIndex[string](d),
		networksBySwitch:   facts.NewIndex[string](d),
		networksByPolicy:   facts.NewIndex[string](d),
		nodePortsByNetwork: facts.NewIndex[string](d),
		nodePortsByMAC:     facts.NewIndex[string](d),
		recordedNetworks:   facts.NewIndex[string](d),
		recordedSettings:   facts.NewIndex[networkSettings](d),
		topologies:         facts.NewMap[string, string](d, func(a, b string) bool { return a == b }),
		portGauge:          newPortGauge(),
	}
}

// newPortGauge returns the gauge that counts the ports in the northbound database.
func newPortGauge() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_controller_ports",
		Help: "Ports of pods in the northbound database, by what port security allows: pinned (only their own addresses), dhcp (only DHCP) or open.",
	}, []string{"security"})
}

// Get returns the summary of a group's rows, and records that the running derivation reads it.
func (rows *existingRows) Get(k rowgroup.Key) rowSummary { return rows.factMap.Get(k).summary() }

// Peek returns the summary of a group's rows to a caller that doesn't depend on it.
func (rows *existingRows) Peek(k rowgroup.Key) rowSummary { return rows.factMap.Peek(k).summary() }

// indexRows adds existing rows to the indexes if n is 1, and removes them if n is -1.
func (rows *existingRows) indexRows(k rowgroup.Key, h rowSummary, n int) {
	switch k.Kind {
	case rowgroup.KindNetwork:
		rows.networksBySwitch.Add(podnet.SwitchName(k.Network()), k.Network(), n)
	case rowgroup.KindNodePort:
		rows.indexNodePort(k, n)
	case rowgroup.KindPolicy:
		rows.networksByPolicy.Add(k.PolicyObject().String(), k.Network(), n)
	}
	if !k.IsPort() {
		return
	}
	rows.portGauge.WithLabelValues(h.portSecurityMetricLabel()).Add(float64(n))
	rows.indexPortOnNetwork(k, h.network, n)
	h.indexClients(k, rows.byMAC, rows.byClient, n)
	if h.dhcpOptionsUUID != "" {
		rows.byOptions.Add(h.dhcpOptionsUUID, k, n)
	}
}

// indexPortOnNetwork adds a port to the indexes of its network if n is 1, and removes it if n is -1.
func (rows *existingRows) indexPortOnNetwork(k rowgroup.Key, network string, n int) {
	rows.byNetwork.Add(network, k, n)
	rows.networksByNAD.Add(k.NAD(), network, n)
	rows.nadsByNetwork.Add(network, k.NAD(), n)
	rows.nadsByPrefix.Add(podnet.Prefix(k.NAD()), k.NAD(), n)
}

// storeTopology records the topology of a network's existing rows. It infers that from the name of the switch, because
// the name decides where ports are created.
func (rows *existingRows) storeTopology(network string, switches []nbdb.Switch) {
	found := ""
	for _, name := range []string{podnet.TopologyLocalnet, podnet.TopologyLayer2} {
		wanted := topology.Of(name, network).Switch
		if slices.ContainsFunc(switches, func(s nbdb.Switch) bool { return s.Name == wanted }) {
			found = name
		}
	}
	rows.topologies.Set(network, found, found != "")
}

// hasOtherTopology reports whether a network's existing switch has a different topology from the one in conf.
func (rows *existingRows) hasOtherTopology(conf *podnet.NetConf) bool {
	existing := rows.topologies.Get(conf.Name)
	return existing != "" && existing != conf.Topology
}

// disruptiveChange describes how conf would change its network in a way that running pods can't follow, or returns "" if
// it wouldn't. The nodes have set the pods up for the current topology, and their leases depend on the subnet and its
// router. A subnet may grow.
func (rows *existingRows) disruptiveChange(conf *podnet.NetConf) string {
	known := rows.lastKnownSettings(conf.Name)
	if rows.hasOtherTopology(conf) || known != (networkSettings{}) && known.Topology != settingsOf(conf).Topology {
		return fmt.Sprintf("its topology to %q", conf.Topology)
	}
	router, routed := topology.RouterOf(conf)
	old, err := netip.ParsePrefix(known.Subnet)
	if !routed || err != nil {
		return ""
	}
	if subnet := router.Subnet(); subnet.Addr() != old.Addr() || subnet.Bits() > old.Bits() {
		return fmt.Sprintf("subnets from %s to %s", old, subnet)
	}
	return ""
}

// indexNodePort adds the existing logical port of a node's daemon to the indexes if n is 1, and removes it if n is -1.
func (rows *existingRows) indexNodePort(k rowgroup.Key, n int) {
	rows.nodePortsByNetwork.Add(k.Network(), k.Name(), n)
	rows.nodePortsByMAC.Add(topology.Layer2(k.Network()).NodePortMAC(k.Name()).String(), k.Name(), n)
}

// indexRecord adds the backup copy of a port's row, from its pod's annotation, to the indexes of the rows if n is 1,
// and removes it if n is -1.
func (rows *existingRows) indexRecord(k rowgroup.Key, r *portRecord, n int) {
	rows.indexPortOnNetwork(k, r.Network, n)
	rows.recordedNetworks.Add("", r.Network, n)
	rows.recordedSettings.Add(r.Network, r.Settings, n)
	for name := range strings.FieldsSeq(r.Policies) {
		rows.networksByPolicy.Add(object.Ref{Kind: object.KindPolicy, Namespace: k.Namespace(), Name: name}.String(), r.Network, n)
	}
}

// lastKnownSettings returns the settings on a network's switch or, if there is no switch, those in the backup copies of
// its ports' rows in the pods' annotations.
func (rows *existingRows) lastKnownSettings(network string) networkSettings {
	if h := rows.Get(rowgroup.Network(network)); h.present {
		return h.settings()
	}
	var first networkSettings
	for s := range rows.recordedSettings.Get(network) { // they differ only while a change is being recorded
		if first == (networkSettings{}) || s.String() < first.String() {
			first = s
		}
	}
	return first
}

// hasPorts reports whether the database has ports of pods or nodes on a network.
func (rows *existingRows) hasPorts(network string) bool {
	return rows.byNetwork.Has(network) || rows.nodePortsByNetwork.Has(network)
}

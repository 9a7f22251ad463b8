// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbrows

import (
	"iter"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Existing summarizes and indexes our rows in the northbound database, as last seen.
type Existing struct {
	summaries *derivation.Map[rowgroup.Key, storedSummary]
	// These indexes return the keys of ports.
	ByMAC, ByClient, ByNetwork derivation.Index[rowgroup.Key]
	ByOptions                  derivation.Index[rowgroup.Key] // by the UUID of their DHCP_Options row
	// These indexes return names.
	NetworksByNAD, NADsByNetwork       derivation.Index[string] // only the pairs of NAD and network that have ports
	NADsByPrefix                       derivation.Index[string] // the NADs that have ports, by the prefix of their names
	NetworksBySwitch, NetworksByPolicy derivation.Index[string]
	NodePortsByNetwork, NodePortsByMAC derivation.Index[string] // the names of the nodes

	// These indexes are built from the backup copies of ports' rows in the pods' annotations. These copies are also
	// counted in ByNetwork, NetworksByNAD, NADsByNetwork, NADsByPrefix and NetworksByPolicy.
	RecordedNetworks derivation.Index[string]               // all under the key ""
	recordedSettings derivation.Index[netsettings.Settings] // by network, of any zone
	ownSettings      derivation.Index[netsettings.Settings] // by network, of this zone

	Topologies *derivation.Map[string, string] // by network, if it has a switch

	PortGauge *prometheus.GaugeVec // counts the ports by what their port security allows
}

// NewExisting returns the summaries of an empty database.
func NewExisting(d *derivation.Graph) *Existing {
	return &Existing{
		summaries:          facts.NewMap[rowgroup.Key, storedSummary](d, nil),
		ByMAC:              facts.NewIndex[rowgroup.Key](d),
		ByClient:           facts.NewIndex[rowgroup.Key](d),
		ByNetwork:          facts.NewIndex[rowgroup.Key](d),
		ByOptions:          facts.NewIndex[rowgroup.Key](d),
		NetworksByNAD:      facts.NewIndex[string](d),
		NADsByNetwork:      facts.NewIndex[string](d),
		NADsByPrefix:       facts.NewIndex[string](d),
		NetworksBySwitch:   facts.NewIndex[string](d),
		NetworksByPolicy:   facts.NewIndex[string](d),
		NodePortsByNetwork: facts.NewIndex[string](d),
		NodePortsByMAC:     facts.NewIndex[string](d),
		RecordedNetworks:   facts.NewIndex[string](d),
		recordedSettings:   facts.NewIndex[netsettings.Settings](d),
		ownSettings:        facts.NewIndex[netsettings.Settings](d),
		Topologies:         facts.NewMap[string, string](d, func(a, b string) bool { return a == b }),
		PortGauge:          newPortGauge(),
	}
}

// newPortGauge returns the gauge that counts the ports in the northbound database.
func newPortGauge() *prometheus.GaugeVec {
	return prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "ovn_dhcp_ipam_controller_ports",
		Help: "OVN ports of pods, by what port security lets them send: pinned (only from their own addresses), dhcp (only DHCP), open (from any IPv4 address) or audit (audit mode).",
	}, []string{"security"})
}

// Get returns the summary of a group's rows, and records that the running derivation reads it.
func (rows *Existing) Get(k rowgroup.Key) Summary { return rows.summaries.Get(k).summary() }

// Peek returns the summary of a group's rows to a caller that doesn't depend on it.
func (rows *Existing) Peek(k rowgroup.Key) Summary { return rows.summaries.Peek(k).summary() }

// IndexRows adds existing rows to the indexes if n is 1, and removes them if n is -1.
func (rows *Existing) IndexRows(k rowgroup.Key, h Summary, n int) {
	switch k.Kind {
	case rowgroup.KindNetwork:
		rows.NetworksBySwitch.Add(podnet.SwitchName(k.Network()), k.Network(), n)
	case rowgroup.KindNodePort:
		rows.indexNodePort(k, n)
	case rowgroup.KindPolicy:
		rows.NetworksByPolicy.Add(k.PolicyObject().String(), k.Network(), n)
	}
	if !k.IsPort() {
		return
	}
	rows.PortGauge.WithLabelValues(h.portSecurityMetricLabel()).Add(float64(n))
	rows.indexPortOnNetwork(k, h.Network, n)
	h.IndexClients(k, rows.ByMAC, rows.ByClient, n)
	if h.dhcpOptionsUUID != "" {
		rows.ByOptions.Add(h.dhcpOptionsUUID, k, n)
	}
}

// indexPortOnNetwork adds a port to the indexes of its network if n is 1, and removes it if n is -1.
func (rows *Existing) indexPortOnNetwork(k rowgroup.Key, network string, n int) {
	rows.ByNetwork.Add(network, k, n)
	rows.NetworksByNAD.Add(k.NAD(), network, n)
	rows.NADsByNetwork.Add(network, k.NAD(), n)
	rows.NADsByPrefix.Add(podnet.Prefix(k.NAD()), k.NAD(), n)
}

// StoreTopology records the topology of a network's existing rows. It infers that from the name of the switch, because
// the name decides where ports are created.
func (rows *Existing) StoreTopology(network string, switches []nbdb.Switch) {
	found := ""
	for _, name := range []string{podnet.TopologyLocalnet, podnet.TopologyLayer2, podnet.TopologyLayer3} {
		wanted := topology.Of(name, network).Switch
		if slices.ContainsFunc(switches, func(s nbdb.Switch) bool { return s.Name == wanted }) {
			found = name
		}
	}
	rows.Topologies.Set(network, found, found != "")
}

// HasOtherTopology reports whether a network's existing switch has a different topology from the one in conf.
func (rows *Existing) HasOtherTopology(conf *podnet.NetConf) bool {
	existing := rows.Topologies.Get(conf.Name)
	return existing != "" && existing != conf.Topology
}

// indexNodePort adds the existing logical port of a node's daemon to the indexes if n is 1, and removes it if n is -1.
func (rows *Existing) indexNodePort(k rowgroup.Key, n int) {
	rows.NodePortsByNetwork.Add(k.Network(), k.Name(), n)
	rows.NodePortsByMAC.Add(topology.Layer2(k.Network()).NodePortMAC(k.Name()).String(), k.Name(), n)
}

// IndexRecord adds the backup copy of a port's row, from its pod's annotation, to the indexes of the rows if n is 1,
// and removes it if n is -1.
func (rows *Existing) IndexRecord(k rowgroup.Key, r *PortRecord, n int) {
	rows.indexPortOnNetwork(k, r.Network, n)
	rows.IndexRecordedNetwork(k.NAD(), r, n)
	rows.ownSettings.Add(r.Network, r.Settings, n)
	for name := range strings.FieldsSeq(r.Policies) {
		rows.NetworksByPolicy.Add(object.Ref{Kind: object.KindPolicy, Namespace: k.Namespace(), Name: name}.String(), r.Network, n)
	}
}

// IndexRecordedNetwork is the part of IndexRecord that is about the port's network. It is also for the copies of other zones.
func (rows *Existing) IndexRecordedNetwork(nad string, r *PortRecord, n int) {
	rows.RecordedNetworks.Add("", r.Network, n)
	rows.recordedSettings.Add(r.Network, r.Settings, n)
	rows.NADsByNetwork.Add(r.Network, nad, n)
}

// LastKnownSettings returns the settings on a network's switch or, if there is no switch, those in the backup copies of
// its ports' rows in the pods' annotations.
func (rows *Existing) LastKnownSettings(network string) netsettings.Settings {
	if h := rows.Get(rowgroup.Network(network)); h.Present {
		return h.Settings()
	}
	if own := sortedSettings(rows.ownSettings.Get(network)); len(own) > 0 {
		return own[0]
	}
	if all := rows.RecordedSettings(network); len(all) > 0 {
		return all[0]
	}
	return netsettings.Settings{}
}

// RecordedSettings returns the settings in the backup copies of a network's ports in all zones, in an order that is the same everywhere.
func (rows *Existing) RecordedSettings(network string) []netsettings.Settings {
	return sortedSettings(rows.recordedSettings.Get(network))
}

func sortedSettings(all iter.Seq[netsettings.Settings]) []netsettings.Settings {
	return slices.SortedFunc(all, func(a, b netsettings.Settings) int {
		if a.Shared() == b.Shared() {
			return strings.Compare(a.NodeSubnets, b.NodeSubnets)
		}
		return strings.Compare(a.Shared().String(), b.Shared().String())
	})
}

// HasPorts reports whether the database has ports of pods or nodes on a network.
func (rows *Existing) HasPorts(network string) bool {
	return rows.ByNetwork.Has(network) || rows.NodePortsByNetwork.Has(network)
}

// Set stores the summary of a group's rows.
func (rows *Existing) Set(k rowgroup.Key, h Summary) {
	rows.summaries.Set(k, h.stored(), h.Present)
}

// DependOn makes the running derivation depend on a group's rows.
func (rows *Existing) DependOn(k rowgroup.Key) { rows.summaries.DependOn(k) }

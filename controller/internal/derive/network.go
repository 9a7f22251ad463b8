// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"reflect"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// networks decides which of our NADs are served, meaning that their pods get ports, and holds the networks that these
// NADs define.
type networks struct {
	idPrefix   string // the prefix of the keys of external_ids that name a network and its role
	controller string // see policy.Network

	derivations *graph
	failures    *failures
	objects     *sourceObjects
	rows        *existingRows
	ports       *portIndexes
	nodeAddrs   *nodeAddresses
	gateways    *gatewayChassisFinder

	nads   *factMap[string, nadStatus]  // by NAD, those of ours only
	served *factMap[string, servedNADs] // by the network's name
	// neighbors maps a network to the other networks on its segment, sorted.
	neighbors *factMap[string, []string]
	// otherOwners maps a network to a description of the other program that owns its rows (see package ownership).
	otherOwners *factMap[string, string]
	// unsupported maps a topology to the reason why this installation can't have networks with it.
	unsupported *factMap[string, string]
	// lacksARPOption has the topology on which OVN answers the physical network's ARP, if no option can stop that.
	lacksARPOption *factMap[string, bool]
	// routerMACs maps the uplink MAC address of a layer2 network's router, within its group, to that network.
	routerMACs *factMap[macGroup, map[string]string]
	disputes   *factMap[string, networkConflict] // by network
	// changed means that the NADs were evaluated again, and the controller has not yet reported their problems.
	changed bool
	// blamed holds the NADs that make evaluateNADs panic, by name.
	blamed map[string]error
}

// servedNADs lists the served NADs of a network. The first one defines the network. If all of its NADs are rejected, the
// list is empty but not nil, and the network's rows are kept unchanged. The exception is a network whose pods'
// annotations hold backup copies of their ports' rows (see portRecord): its list then holds a placeholder NAD, which is
// built from the last known settings.
type servedNADs []*nad

func (s servedNADs) same(other servedNADs) bool {
	return slices.EqualFunc(s, other, func(a, b *nad) bool { return a.source == b.source && reflect.DeepEqual(a.conf, b.conf) })
}

func newNetworks(st *State) *networks {
	nets := &networks{
		idPrefix:    "ovn-dhcp-ipam/",
		controller:  "ovn-dhcp-ipam",
		derivations: st.derivations,
		failures:    st.failures,
		objects:     st.objects,
		rows:        st.rows,
		ports:       st.ports,
		nodeAddrs:   st.nodeAddrs,
		nads:        facts.NewMap[string, nadStatus](st.derivations, nadStatus.same),
		served:      facts.NewMap[string, servedNADs](st.derivations, servedNADs.same),
		neighbors:   facts.NewMap[string, []string](st.derivations, slices.Equal),
		otherOwners: facts.NewMap[string, string](st.derivations, nil),
		unsupported: facts.NewMap[string, string](st.derivations, nil),
		gateways:    st.gateways,
		disputes:    facts.NewMap[string, networkConflict](st.derivations, deepEqual),
		routerMACs:  facts.NewMap[macGroup, map[string]string](st.derivations, deepEqual),

		lacksARPOption: facts.NewMap[string, bool](st.derivations, equal),
	}
	if st.objects.plugin == DefaultPluginType {
		nets.idPrefix = "k8s.ovn.org/"
		nets.controller = ""
	}
	return nets
}

// policyNetwork returns the policy.Network that builds a network's rows for policies, and its ACLs against spoofing.
func (nets *networks) policyNetwork(network string) policy.Network {
	return policy.Network{Name: network, IDPrefix: nets.idPrefix, Controller: nets.controller, IPv6: nets.networkHasIPv6(network)}
}

// networkOfPort returns the network that a port is on or will be created on, or "" if there is none.
func (nets *networks) networkOfPort(k rowgroup.Key) string {
	if h := nets.rows.Get(k); h.present {
		return h.network
	}
	if r := nets.nadStatusOfPort(k); r.conf != nil {
		return r.network
	}
	return ""
}

// networkHasIPv6 reports whether a network has IPv6. If it has no served NAD, the settings on its switch decide.
func (nets *networks) networkHasIPv6(network string) bool {
	if nads := nets.served.Get(network); len(nads) > 0 {
		return nads[0].conf.DHCP.HasIPv6()
	}
	return nets.rows.Get(rowgroup.Network(network)).settings().IPv6 != ""
}

// portHasIPv6 reports whether the port of an attachment has IPv6. An Observer uses the attachment's own NAD for this,
// and not the network's settings.
func (nets *networks) portHasIPv6(e annotationEntry, network string) bool {
	if nets.objects.usedWithoutDatabase() {
		conf := nets.nads.Get(e.key.NAD()).conf
		return e.IPv6 && conf != nil && conf.DHCP.HasIPv6()
	}
	return e.IPv6 && nets.networkHasIPv6(network)
}

// networkHasIPv4 reports whether a network has IPv4. If it has no served NAD, the settings on its switch decide.
func (nets *networks) networkHasIPv4(network string) bool {
	if nads := nets.served.Get(network); len(nads) > 0 {
		return !nads[0].conf.DHCP.IPv6Only()
	}
	return nets.rows.Get(rowgroup.Network(network)).settings().IPv4 != podnet.IPv4Off
}

// portHasIPv4 reports whether the port of an attachment has IPv4. An Observer uses the attachment's own NAD for this,
// and not the network's settings.
func (nets *networks) portHasIPv4(e annotationEntry, network string) bool {
	if nets.objects.usedWithoutDatabase() {
		conf := nets.nads.Get(e.key.NAD()).conf
		return !e.IPv6Only && (conf == nil || !conf.DHCP.IPv6Only())
	}
	return !e.IPv6Only && nets.networkHasIPv4(network)
}

// topology returns a network's topology, with the names of its switch and ports. If the network has no served NAD, its
// existing switch decides.
func (nets *networks) topology(network string) topology.Topology {
	if nads := nets.served.Get(network); len(nads) > 0 {
		return topology.Of(nads[0].conf.Topology, network)
	}
	return topology.Of(nets.rows.topologies.Get(network), network)
}

// lastKnownPort returns the summary of a port's row. If there is no row, it builds one from the backup copy of the row
// in the pod's annotation, if there is one.
func (nets *networks) lastKnownPort(k rowgroup.Key) rowSummary {
	h := nets.rows.Get(k)
	if h.present {
		return h
	}
	r := nets.objects.portRecordOf(k)
	if r == nil {
		return h
	}
	return r.row()
}

// nadStatusOfPort returns the status of a port's NAD. If the NAD is not served but the pod's annotation has a backup
// copy of the port's row, the port stays on its network, and the result holds that network's name and configuration.
func (nets *networks) nadStatusOfPort(k rowgroup.Key) nadStatus {
	status := nets.nads.Get(k.NAD())
	if status.conf != nil {
		return status
	}
	r := nets.objects.portRecordOf(k)
	if r == nil || nets.lastKnownPort(k).network != r.Network {
		return status
	}
	if nads := nets.served.Get(r.Network); len(nads) > 0 {
		status.network = r.Network
		status.conf = nads[0].conf
	}
	return status
}

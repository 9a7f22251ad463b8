// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Networks decides which of our NADs are served, meaning that their pods get ports, and holds the networks that these
// NADs define.
type Networks struct {
	IDPrefix   string // the prefix of the keys of external_ids that name a network and its role
	controller string // see policy.Network

	derivations *derivation.Graph
	failures    *derivation.Failures
	objects     *input.Objects
	rows        *nbrows.Existing
	ports       *input.PortIndexes
	nodeAddrs   *input.NodeAddresses
	gateways    *Gateways
	Transits    *Transits

	NADs   *derivation.Map[string, NADStatus]  // by NAD, those of ours only
	Served *derivation.Map[string, ServedNADs] // by the network's name
	// NodeSubnets maps a served layer3 network to the subnets of its nodes.
	NodeSubnets *derivation.Map[string, nodesubnet.Decision]
	// Neighbors maps a network to the other networks on its segment, sorted.
	Neighbors *derivation.Map[string, []string]
	// otherOwners maps a network to a description of the other program that owns its rows (see package ownership).
	otherOwners *derivation.Map[string, string]
	// unsupported maps a topology to the reason why this installation can't have networks with it.
	unsupported *derivation.Map[string, string]
	// LacksARPOption has the topology on which OVN answers the physical network's ARP, if no option can stop that.
	LacksARPOption *derivation.Map[string, bool]
	// AlwaysAnnounces has the topology on which OVN announces each new port, if it ignores nbrows.OptionNoAnnouncement.
	AlwaysAnnounces *derivation.Map[string, bool]
	// routerMACs maps the uplink MAC address of a layer2 network's router, within its group, to that network.
	routerMACs *derivation.Map[macGroup, map[string]string]
	Disputes   *derivation.Map[string, Conflict] // by network
	// changed means that the NADs were evaluated again, and the controller has not yet reported their problems.
	changed bool
	// blamed holds the NADs that make evaluateNADs panic, by name.
	blamed map[string]error
}

// ServedNADs lists the served NADs of a network. The first one defines the network. If all of its NADs are rejected, the
// list is empty but not nil, and the network's rows are kept unchanged. The exception is a network whose pods'
// annotations hold backup copies of their ports' rows (see nbrows.PortRecord): its list then holds a placeholder NAD, which is
// built from the last known settings.
type ServedNADs []*input.NAD

func isPlaceholder(n *input.NAD) bool { return n.Source == nil }

func (s ServedNADs) same(other ServedNADs) bool {
	return slices.EqualFunc(s, other, func(a, b *input.NAD) bool { return a.Source == b.Source && reflect.DeepEqual(a.Conf, b.Conf) })
}

// New returns Networks that serve no NAD until UpdateNADStatus has run.
func New(in input.Facts, gateways *Gateways) *Networks {
	nets := &Networks{
		IDPrefix:    "ovn-dhcp-ipam/",
		controller:  "ovn-dhcp-ipam",
		derivations: in.Derivations,
		failures:    in.Failures,
		objects:     in.Objects,
		rows:        in.Rows,
		ports:       in.Ports,
		nodeAddrs:   in.NodeAddrs,
		NADs:        facts.NewMap[string, NADStatus](in.Derivations, NADStatus.same),
		Served:      facts.NewMap[string, ServedNADs](in.Derivations, ServedNADs.same),
		Neighbors:   facts.NewMap[string, []string](in.Derivations, slices.Equal),
		NodeSubnets: facts.NewMap[string, nodesubnet.Decision](in.Derivations, derivation.DeepEqual),
		otherOwners: facts.NewMap[string, string](in.Derivations, nil),
		unsupported: facts.NewMap[string, string](in.Derivations, nil),
		gateways:    gateways,
		Disputes:    facts.NewMap[string, Conflict](in.Derivations, derivation.DeepEqual),
		routerMACs:  facts.NewMap[macGroup, map[string]string](in.Derivations, derivation.DeepEqual),

		AlwaysAnnounces: facts.NewMap[string, bool](in.Derivations, derivation.Equal),
		LacksARPOption:  facts.NewMap[string, bool](in.Derivations, derivation.Equal),
	}
	nets.Transits = newTransits(nets)
	if in.Objects.Plugin == plugintype.OVNKubernetes {
		nets.IDPrefix = "k8s.ovn.org/"
		nets.controller = ""
	}
	return nets
}

// PolicyNetwork returns the policy.Network that builds a network's rows for policies, and its ACLs against spoofing.
func (nets *Networks) PolicyNetwork(network string) policy.Network {
	return policy.Network{Name: network, IDPrefix: nets.IDPrefix, Controller: nets.controller, IPv6: nets.NetworkHasIPv6(network)}
}

// NetworkOfPort returns the network that a port is on or will be created on, or "" if there is none.
func (nets *Networks) NetworkOfPort(k rowgroup.Key) string {
	if h := nets.rows.Get(k); h.Present {
		return h.Network
	}
	if r := nets.NADStatusOfPort(k); r.Conf != nil {
		return r.Network
	}
	return ""
}

// NetworkHasIPv6 reports whether a network has IPv6. If it has no served NAD, the settings on its switch decide.
func (nets *Networks) NetworkHasIPv6(network string) bool {
	if nads := nets.Served.Get(network); len(nads) > 0 {
		return nads[0].Conf.DHCP.HasIPv6()
	}
	return nets.rows.Get(rowgroup.Network(network)).Settings().IPv6 != ""
}

// PortHasIPv6 reports whether the port of an attachment has IPv6. An Observer uses the attachment's own NAD for this,
// and not the network's settings.
func (nets *Networks) PortHasIPv6(e input.Entry, network string) bool {
	if nets.objects.UsedWithoutDatabase() {
		conf := nets.NADs.Get(e.Key.NAD()).Conf
		return e.IPv6 && conf != nil && conf.DHCP.HasIPv6()
	}
	return e.IPv6 && nets.NetworkHasIPv6(network)
}

// NetworkHasIPv4 reports whether a network has IPv4. If it has no served NAD, the settings on its switch decide.
func (nets *Networks) NetworkHasIPv4(network string) bool {
	if nads := nets.Served.Get(network); len(nads) > 0 {
		return !nads[0].Conf.DHCP.IPv6Only()
	}
	return nets.rows.Get(rowgroup.Network(network)).Settings().IPv4 != podnet.IPv4Off
}

// PortHasIPv4 reports whether the port of an attachment has IPv4. An Observer uses the attachment's own NAD for this,
// and not the network's settings.
func (nets *Networks) PortHasIPv4(e input.Entry, network string) bool {
	if nets.objects.UsedWithoutDatabase() {
		conf := nets.NADs.Get(e.Key.NAD()).Conf
		return !e.IPv6Only && (conf == nil || !conf.DHCP.IPv6Only())
	}
	return !e.IPv6Only && nets.NetworkHasIPv4(network)
}

// Topology returns a network's topology, with the names of its switch and ports. If the network has no served NAD, its
// existing switch decides.
func (nets *Networks) Topology(network string) topology.Topology {
	if nads := nets.Served.Get(network); len(nads) > 0 {
		names := topology.Of(nads[0].Conf.Topology, network)
		if nets.Transits.ConfOf(network) != nil {
			names.ZonesPort = topology.OverlayOf(names.Name, network).ZonesPort()
		}
		return names
	}
	return topology.Of(nets.rows.Topologies.Get(network), network)
}

// LastKnownPort returns the summary of a port's row. If there is no row, it builds one from the backup copy of the row
// in the pod's annotation, if there is one.
func (nets *Networks) LastKnownPort(k rowgroup.Key) nbrows.Summary {
	h := nets.rows.Get(k)
	if h.Present {
		return h
	}
	r := nets.objects.PortRecordOf(k)
	if r == nil {
		return h
	}
	return r.Row()
}

// NADStatusOfPort returns the status of a port's NAD. If the NAD is not served but the pod's annotation has a backup
// copy of the port's row, the port stays on its network, and the result holds that network's name and configuration.
func (nets *Networks) NADStatusOfPort(k rowgroup.Key) NADStatus {
	status := nets.NADs.Get(k.NAD())
	if status.Conf != nil {
		return status
	}
	r := nets.objects.PortRecordOf(k)
	if r == nil || nets.LastKnownPort(k).Network != r.Network {
		return status
	}
	if nads := nets.Served.Get(r.Network); len(nads) > 0 {
		status.Network = r.Network
		status.Conf = nads[0].Conf
	}
	return status
}

// SetNorthdVersion records the version of ovn-northd, which is "" if it is not known.
func (nets *Networks) SetNorthdVersion(version string) {
	nets.LacksARPOption.Set(podnet.TopologyLocalnet, true, strings.HasPrefix(version, seriesWithoutARPOption+"."))
	nets.AlwaysAnnounces.Set(podnet.TopologyLocalnet, true, lacksAnnouncementOption(version))
}

func lacksAnnouncementOption(northdVersion string) bool {
	release, err := version.ParseGeneric(northdVersion)
	return err == nil && release.LessThan(version.MajorMinor(24, 3).WithPatch(8))
}

// SetOtherOwner records which other program owns a network's rows. holder is a description for the problems of
// the network's NADs, and "" means that we may serve the network.
func (nets *Networks) SetOtherOwner(network, holder string) {
	nets.otherOwners.Set(network, holder, holder != "")
}

// SetWhyLayer2Unsupported records why this installation can't have layer2 or layer3 networks. "" means that it can.
func (nets *Networks) SetWhyLayer2Unsupported(why string) {
	nets.unsupported.Set(podnet.TopologyLayer2, why, why != "")
}

// seriesWithoutARPOption is the only series of OVN that gives such answers and lacks nbrows.OptionNoARPResponder.
const seriesWithoutARPOption = "24.03"

// IsOnSegmentOf reports whether a port is on a network, or on another network of the same segment.
func (nets *Networks) IsOnSegmentOf(k rowgroup.Key, network string) bool {
	return nets.ShareSegment(network, nets.NetworkOfPort(k))
}

// ShareSegment reports whether two networks are the same, or on one segment.
func (nets *Networks) ShareSegment(network, other string) bool {
	if other == network {
		return true
	}
	ours, ok := nets.segmentOf(network)
	if !ok {
		return false
	}
	theirs, ok := nets.segmentOf(other)
	return ok && ours == theirs
}

// segmentOf returns the segment of a network. ok is false if the network's settings are not known. An Observer knows none,
// since only the rows say which of a network's NADs defines it.
func (nets *Networks) segmentOf(network string) (on segment.Segment, ok bool) {
	s := nets.rows.LastKnownSettings(network)
	if nads := nets.Served.Get(network); len(nads) > 0 {
		conf := nads[0].Conf
		return segment.Of(conf.Topology, network, conf.PhysicalNetworkName, conf.VLANID), true
	}
	return s.Segment(network), s != netsettings.Settings{}
}

// HasOutsideHosts reports whether a network's segment has them. That is known even without the network's other settings.
func (nets *Networks) HasOutsideHosts(network string) bool {
	return netsettings.Settings{Topology: nets.Topology(network).Name}.Segment(network).HasOutsideHosts()
}

// neighborsAmong maps each served network to the other ones on its segment, if there are any.
func neighborsAmong(served map[string]ServedNADs) map[string][]string {
	neighbors, bySegment := map[string][]string{}, map[segment.Segment][]string{}
	for _, network := range slices.Sorted(maps.Keys(served)) {
		nads := served[network]
		if len(nads) == 0 {
			continue
		}
		on := nads[0].Settings().Segment(network)
		for _, other := range bySegment[on] {
			neighbors[network] = append(neighbors[network], other)
			neighbors[other] = append(neighbors[other], network)
		}
		bySegment[on] = append(bySegment[on], network)
	}
	return neighbors
}

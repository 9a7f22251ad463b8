// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/arbiter"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/netdef"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// OVN records which MAC address uses which IP address (table MAC_Binding) only for router ports. A network on which OVN
// has to learn addresses therefore gets a learner: a router with one port on the switch. It receives the guests' ARP and
// does nothing else. It also receives IPv6 neighbor discovery, which OVN allows before any ACL applies. The controller
// removes the bindings that result from that.
const (
	// learnerNetwork is a dummy address for the port of the router that learns guests' addresses from ARP. OVN requires
	// one. No site uses it.
	learnerNetwork = "0.0.0.1/0"

	// Priorities of the ACLs that limit which frames reach the router that learns guests' addresses from ARP. They
	// apply only to frames that leave the switch for that router.
	priorityIgnorePort = 2000
	priorityIgnoreIP   = 1999
	// priorityDropFromLearner is the priority of the ACL that drops all that the ARP-learning router sends. It is above
	// those of all ACLs that restrict pods and guests.
	priorityDropFromLearner = 2006
)

// Learner derives the rows of the OVN routers whose only job is to learn guests' addresses from ARP, and decides
// whether to accept these addresses.
type Learner struct {
	derivations *derivation.Graph
	objects     *input.Objects
	rows        *nbrows.Existing
	ports       *input.PortIndexes
	nodeAddrs   *input.NodeAddresses
	members     *nbrows.Memberships
	networks    *netdef.Networks
	ranges      *grants.Ranges
	arbiter     *arbiter.Arbiter

	defaultMode string // the learn mode of networks that don't set one, as in Config.Learn
	disabled    bool   // there is no southbound database, so no addresses are learned from ARP

	flooding *derivation.Map[rowgroup.Key, time.Time]     // maps a port that uses too many addresses to the time until which it is ignored
	changes  map[rowgroup.Key][]time.Time                 // the recent times at which each port changed its address
	learned  *derivation.Map[rowgroup.Key, []learnedAddr] // the addresses that unseen guests have used
	history  map[rowgroup.Key]guestHistory                // the past of each guest of ovnkube-node that has migrated or changed its address
}

// New returns a Learner. defaultMode applies to networks that set no learn mode, and disabled means that there is no
// southbound database.
func New(in input.Facts, nets *netdef.Networks, ranges *grants.Ranges, arb *arbiter.Arbiter, defaultMode string, disabled bool) *Learner {
	return &Learner{
		derivations: in.Derivations,
		objects:     in.Objects,
		rows:        in.Rows,
		ports:       in.Ports,
		nodeAddrs:   in.NodeAddrs,
		members:     in.Members,
		networks:    nets,
		ranges:      ranges,
		arbiter:     arb,
		defaultMode: defaultMode,
		disabled:    disabled,
		flooding:    facts.NewMap[rowgroup.Key, time.Time](in.Derivations, nil),
		learned:     facts.NewMap[rowgroup.Key, []learnedAddr](in.Derivations, nil),
		changes:     map[rowgroup.Key][]time.Time{},
		history:     map[rowgroup.Key]guestHistory{},
	}
}

// Networks returns the networks that have a router for learning guests' addresses from ARP, or get one with their
// first unseen guest.
func (l *Learner) Networks() []string {
	var names []string
	for network := range l.networks.Served.All() {
		if l.HasLearningRouter(network) || l.ranges.Outline(network).IsOpenForIPv4 {
			names = append(names, network)
		}
	}
	return names
}

// IgnoreFloodingPort stops learning from the ARP packets of a port that uses too many addresses, for FloodPause. It
// doesn't extend a running pause.
func (l *Learner) IgnoreFloodingPort(now time.Time, k rowgroup.Key) {
	if !l.IgnoresPort(k) {
		l.flooding.Set(k, now.Add(FloodPause), true)
	}
}

// HasLearningRouter reports whether a network has a router for learning guests' addresses from ARP. It has one if
// guests may choose their addresses, or some guest is unseen.
func (l *Learner) HasLearningRouter(network string) bool {
	if l.disabled {
		return false
	}
	return l.hasUnseenGuests(network) || l.LetsGuestsChoose(network)
}

// LetsGuestsChoose reports whether the guests of any NAD on a network may choose their IPv4 addresses.
func (l *Learner) LetsGuestsChoose(network string) bool {
	return slices.ContainsFunc(l.networks.Served.Get(network), func(n *input.NAD) bool {
		return n.Conf.DHCP.Answer == "" && l.GuestsMayChooseAddress(n.Conf) // with ipam.answer, OVN assigns the addresses
	})
}

// GuestsMayChooseAddress reports whether the guests of a NAD may choose their IPv4 addresses.
func (l *Learner) GuestsMayChooseAddress(conf *podnet.NetConf) bool {
	return l.ModeOf(conf) == podnet.LearnAll && !conf.DHCP.IPv6Only()
}

// ModeOf returns the learn mode of a NAD; "" means auto.
func (l *Learner) ModeOf(conf *podnet.NetConf) string {
	return cmp.Or(conf.Learn, l.defaultMode)
}

// IgnoresPort reports whether a port's ARP packets are ignored for now, because it has used too many addresses.
func (l *Learner) IgnoresPort(k rowgroup.Key) bool {
	return !l.derivations.Passed(l.flooding.Get(k))
}

// LearningRouterRows returns the rows of the router that learns guests' addresses from ARP on a network. It ignores the
// ports that have recently used too many addresses, since they would fill its MAC_Binding table.
func (l *Learner) LearningRouterRows(network string) nbdb.Rows {
	router, port, onSwitch := podnet.LearnerName(network), podnet.LearnerPortName(network), podnet.LearnerSwitchPortName(network)
	names := l.networks.Topology(network)
	ids := map[string]string{l.networks.IDPrefix + "network": network}
	to := fmt.Sprintf("outport == %q", onSwitch)
	rows := nbdb.Rows{
		Routers: []nbdb.Router{{
			Name:        router,
			Options:     map[string]string{"mac_binding_age_threshold": strconv.Itoa(int(ovnAgeThreshold.Seconds()))},
			ExternalIDs: ids,
		}},
		RouterPorts: []nbdb.RouterPort{{
			Name:        port,
			Router:      router,
			MAC:         topology.LearnerMAC(network).String(),
			Networks:    []string{learnerNetwork},
			ExternalIDs: ids,
		}},
		// Nothing is routed.
		RouterPolicies: []nbdb.RouterPolicy{{
			Router:      router,
			Priority:    1,
			Match:       "1",
			Action:      "drop",
			ExternalIDs: map[string]string{nbdb.OwnIDKey: router + ":drop"},
		}},
		Ports: []nbdb.Port{netdef.RouterPeerPort(onSwitch, names.Switch, port, ids)},
	}
	// Newer OVN probes aging MAC bindings by ARP. These probes are dropped, or the site would see learnerNetwork's
	// address, and the same MAC address behind all nodes.
	rows.ACLs = []nbdb.ACL{{
		Name:        "learner: drop all that it sends",
		On:          names.Switch,
		Direction:   "from-lport",
		Priority:    priorityDropFromLearner,
		Match:       fmt.Sprintf("inport == %q", onSwitch),
		Action:      "drop",
		ExternalIDs: map[string]string{nbdb.OwnIDKey: router + ":silence"},
	}}
	ignore := func(name, what string, priority int, match string) {
		rows.ACLs = append(rows.ACLs, nbdb.ACL{
			Name:        "learner: ignore " + what,
			On:          names.Switch,
			Direction:   "to-lport",
			Priority:    priority,
			Match:       to + " && " + match,
			Action:      "drop",
			ExternalIDs: map[string]string{nbdb.OwnIDKey: router + ":" + name},
		})
	}
	ignore("physical", "the site's hosts", priorityIgnorePort, fmt.Sprintf("inport == %q", names.SitePort))
	if names.ZonesPort != "" {
		ignore("zones", "other zones", priorityIgnorePort, fmt.Sprintf("inport == %q", names.ZonesPort))
	}
	ignore("ip", "IP packets", priorityIgnoreIP, "ip")
	for k := range l.flooding.All() {
		if l.networks.NetworkOfPort(k) == network && l.IgnoresPort(k) {
			name := k.PortName()
			ignore("port:"+name, "a guest with too many addresses", priorityIgnorePort, fmt.Sprintf("inport == %q", name))
		}
	}
	unseen := l.unseenRows(network)
	rows.AddressSets = unseen.AddressSets
	rows.ACLs = append(rows.ACLs, unseen.ACLs...)
	return rows
}

// ForgetPort stops ignoring the ARP packets of a port that has used too many addresses, and forgets what
// was learned of its guest.
func (l *Learner) ForgetPort(k rowgroup.Key) {
	l.flooding.Set(k, time.Time{}, false)
	l.learned.Set(k, nil, false)
}

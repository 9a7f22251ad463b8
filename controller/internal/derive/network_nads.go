// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// nadStatus says whether a NAD of ours is served, and if not, why.
type nadStatus struct {
	network string          // the network's name, "" when the NAD is invalid
	conf    *podnet.NetConf // nil when it is not served
	reason  string
	message string
}

func (s nadStatus) same(other nadStatus) bool { return reflect.DeepEqual(s, other) }

// nadDecisions collects the status of all NADs while evaluateNADs runs.
type nadDecisions struct {
	nads     map[string]nadStatus
	networks map[string]servedNADs
	byPrefix map[string]*nad // served NADs by the prefix of their ports' names
	bySwitch map[string]*nad // the first served NAD of each switch
	uplinks  uplinkReservations
	disputes networkConflicts
	// recorded maps the name of a switch to its network, for the networks whose ports' rows are backed up in the pods'
	// annotations.
	recorded map[string]string
	// awaited lists the networks whose switch is all that keeps a NAD of another network from being served.
	awaited []string
}

// nadCandidate is a valid NAD that may be served, together with the current state of its network.
type nadCandidate struct {
	*nad
	networkSettings networkSettings
	inUse           bool
	// switchHolder is the network, and portNamesHolder the NAD, whose rows have names that this NAD needs; "" for none.
	switchHolder, portNamesHolder string
	// disruptive describes how the NAD would change the network in a way that disconnects its pods. It is "" if it
	// wouldn't.
	disruptive string
	rank       int // in a conflict, the NAD with the higher rank wins
}

func (c nadCandidate) compare(other nadCandidate) int {
	return cmp.Or(other.rank-c.rank, c.compareAge(other.nad))
}

// add decides whether a valid NAD is served. The NADs that take precedence must have been added before. If the NAD is
// rejected, winner is the network that it conflicts with. winner is "" if the NAD is served, or if the conflict is
// about a router's addresses, which findConflict has already recorded.
func (d *nadDecisions) add(n nadCandidate) (out nadStatus, winner string) {
	name := n.conf.Name
	out = nadStatus{network: name}
	winner = name
	prefix, switchName := podnet.Prefix(n.name), podnet.SwitchName(name)
	sameNames, first := d.byPrefix[prefix], d.bySwitch[switchName]
	uplinkConflict := d.uplinks.findConflict(n.nad)
	switch {
	case sameNames != nil:
		out.reason = podevent.NameCollision
		out.message = fmt.Sprintf("its ports would have the same names as those of NetworkAttachmentDefinition %s", sameNames.name)
		winner = sameNames.conf.Name
	case first != nil && first.conf.Name != name:
		out.reason = podevent.NameCollision
		out.message = fmt.Sprintf("network %q would have the same switch as network %q of NetworkAttachmentDefinition %s", name, first.conf.Name, first.name)
		winner = first.conf.Name
	case cmp.Or(d.recorded[switchName], name) != name:
		out.reason = podevent.NameCollision
		out.message = fmt.Sprintf("network %q would have the same switch as network %q, which has pods", name, d.recorded[switchName])
		winner = d.recorded[switchName]
	case n.inUse && n.disruptive != "":
		out.reason = podevent.ConflictingNetworkConfig
		out.message = fmt.Sprintf("network %q is in use, and can't change %s until no pod is left", name, n.disruptive)
	case n.inUse && n.settings() != n.networkSettings && n.networkSettings != networkSettings{}:
		out.reason = podevent.ConflictingNetworkConfig
		out.message = fmt.Sprintf("network %q is in use with other settings: %s; it keeps them until the NetworkAttachmentDefinitions of its pods agree on others, or no pod is left", name, firstDifference(n.settings(), n.networkSettings))
	case first != nil && n.settings() != first.settings():
		out.reason = podevent.ConflictingNetworkConfig
		out.message = fmt.Sprintf("network %q has other settings in NetworkAttachmentDefinition %s: %s", name, first.name, firstDifference(n.settings(), first.settings()))
	case uplinkConflict != "":
		out.reason = podevent.ConflictingNetworkConfig
		out.message = uplinkConflict
		winner = ""
	case n.portNamesHolder != "":
		out.reason = podevent.NameCollision
		out.message = fmt.Sprintf("its ports would have the same names as those of NetworkAttachmentDefinition %s, which still exist", n.portNamesHolder)
		winner = "" // The ports of a NAD that isn't served have their backup copies anyway.
	case n.switchHolder != "":
		out.reason = podevent.NameCollision
		out.message = fmt.Sprintf("network %q would have the same switch as network %q, which still exists", name, n.switchHolder)
		winner = n.switchHolder
		d.awaited = append(d.awaited, winner)
	default:
		out.conf = n.conf
		winner = ""
		d.uplinks.reserve(n.nad)
		d.byPrefix[prefix] = n.nad
		d.bySwitch[switchName] = cmp.Or(first, n.nad)
		d.networks[name] = append(d.networks[name], n.nad)
	}
	return out, winner
}

// updateNADStatus evaluates all NADs again, and stores which of them are served.
func (nets *networks) updateNADStatus() {
	nets.changed = true
	now, ok := nets.containedEvaluation()
	if !ok {
		return
	}
	nets.nads.SetAll(now.nads)
	nets.served.SetAll(now.networks)
	nets.neighbors.SetAll(neighborsAmong(now.networks))
	nets.disputes.SetAll(now.disputes)
	nets.routerMACs.SetAll(now.uplinks.routerMACs())
	for network := range now.networks {
		nets.derivations.Begin(rowgroup.Network(network))
		nets.derivations.Begin(rowgroup.NodeAddresses(network))
	}
}

// evaluateNADs decides which NADs are served. If two conflict, the one that agrees with the existing network wins, or
// else the one that has ports, or else the one with attached pods, or else the older one.
func (nets *networks) evaluateNADs() nadDecisions {
	d := nadDecisions{nads: map[string]nadStatus{}, networks: map[string]servedNADs{}, byPrefix: map[string]*nad{}, bySwitch: map[string]*nad{}}
	d.disputes = networkConflicts{}
	d.uplinks = nets.uplinksInUse(d.disputes)
	d.recorded = map[string]string{}
	for _, network := range slices.Sorted(nets.rows.recordedNetworks.Get("")) {
		if nets.otherOwners.Get(network) == "" {
			d.recorded[podnet.SwitchName(network)] = network
		}
	}
	byNetwork, names := map[string][]*nad{}, map[string]int{}
	for _, n := range nets.effectiveNADs() {
		if n.conf == nil {
			if n.ours {
				d.nads[n.name] = nadStatus{reason: ReasonOf(n.err, podevent.InvalidNetworkConfig), message: n.err.Error()}
			}
			continue
		}
		if why := nets.layoutOf(n.conf).whyUnsupported(); why != "" {
			d.nads[n.name] = nadStatus{reason: podevent.InvalidNetworkConfig, message: fmt.Sprintf("topology %q %s", n.conf.Topology, why)}
			continue
		}
		if err := nets.checkMove(n); err != nil {
			d.nads[n.name] = nadStatus{reason: podevent.ConflictingNetworkConfig, message: err.Error()}
			continue
		}
		byNetwork[n.conf.Name] = append(byNetwork[n.conf.Name], n)
		names[podnet.Prefix(n.name)]++
	}
	var all []nadCandidate
	foreign := nets.foreignSwitches()
	for name, nads := range byNetwork {
		if holder := nets.otherOwners.Get(name); holder != "" {
			message := fmt.Sprintf("network %q belongs to %s", name, holder)
			for _, n := range nads {
				d.nads[n.name] = nadStatus{network: name, reason: podevent.NameCollision, message: message}
			}
			continue
		}
		s, inUse := nets.agreedSettings(name, nads)
		for _, n := range nads {
			c := nadCandidate{nad: n, networkSettings: s, inUse: inUse, disruptive: nets.rows.disruptiveChange(n.conf)}
			c.switchHolder = nets.switchHolder(name, foreign)
			c.portNamesHolder = nets.portNamesHolder(n)
			c.rank = nets.rankNAD(n, s, names[podnet.Prefix(n.name)] > 1)
			all = append(all, c)
		}
		d.networks[name] = servedNADs{}
	}
	slices.SortFunc(all, nadCandidate.compare)
	for _, c := range all {
		status, winner := d.add(c)
		d.nads[c.name] = status
		if winner != "" { // a rejected NAD's ports on the winning network don't count: their portRecord holds that network's settings
			d.disputes.addRejectedNAD(winner, nets.nadHasPods(c.nad) && !nets.nadHasPortsOn(c.nad, winner))
		}
	}
	d.releaseAwaitedSwitches()
	for _, network := range d.recorded {
		if len(d.networks[network]) == 0 {
			nets.addPlaceholderNAD(d.networks, network)
		}
	}
	return d
}

// acceptValidNADs replaces updateNADStatus for an Observer, which sees no database rows, and treats every valid NAD as
// served. Only the rows show which of two conflicting NADs is rejected, and a wrong guess would let one namespace empty
// the Services of another. A new pod on the rejected NAD gets no address anyway.
func (nets *networks) acceptValidNADs() {
	all := map[string]nadStatus{}
	for _, n := range nets.effectiveNADs() {
		if n.conf != nil {
			all[n.name] = nadStatus{network: n.conf.Name, conf: n.conf}
		}
	}
	nets.nads.SetAll(all)
}

// addPlaceholderNAD gives a network without a served NAD a placeholder, so that its existing ports are still served. It
// does nothing if the network's last known settings are invalid or unsupported.
func (nets *networks) addPlaceholderNAD(to map[string]servedNADs, network string) {
	name := slices.Min(slices.Collect(nets.rows.nadsByNetwork.Get(network)))
	conf := nets.rows.lastKnownSettings(network).netConf(network, name)
	if conf != nil && nets.layoutOf(conf).whyUnsupported() == "" {
		to[network] = servedNADs{{name: name, ours: true, conf: conf}}
	}
}

// rankNAD returns the precedence of a NAD in a conflict; the higher rank wins. wanted holds the settings that its
// network should have. namesCollide means that another NAD's ports would have the same names.
func (nets *networks) rankNAD(n *nad, wanted networkSettings, namesCollide bool) (rank int) {
	const attached, hasPorts, agrees = 1, 2, 4
	if n.hasInvalidJSONKey() && !nets.nadHasPorts(n) {
		return -1 // it always loses against a correct NAD
	}
	if n.settings() == wanted {
		rank += agrees
	}
	if namesCollide && nets.nadHasPorts(n) {
		rank += hasPorts
	}
	if (namesCollide || wanted == networkSettings{}) && nets.nadHasPods(n) {
		rank += attached
	}
	return rank
}

// agreedSettings returns the settings that a network should have, given its valid NADs and its existing rows. It returns
// the zero settings if any will do. inUse means that the network has ports and that some NAD wants other settings.
//
// A network keeps its settings until all NADs with ports on it agree on new ones. One NAD therefore can't move the pods
// of another, even while that other NAD is missing or names another network. A rejected or newly arrived NAD has no
// ports here, and so no influence. Because rows can be lost, attached pods count as ports, unless their NAD differs from the
// network's known settings.
func (nets *networks) agreedSettings(network string, nads []*nad) (s networkSettings, inUse bool) {
	s = nets.rows.lastKnownSettings(network)
	if !slices.ContainsFunc(nads, func(n *nad) bool { return n.settings() != s }) {
		return s, false // no NAD wants other settings
	}
	inUse = nets.rows.byNetwork.Has(network)
	for name := range nets.rows.nadsByNetwork.Get(network) {
		if !slices.ContainsFunc(nads, func(n *nad) bool { return n.name == name }) {
			return s, inUse
		}
	}
	var agreed networkSettings
	for _, n := range nads {
		mayHavePorts := s == networkSettings{} || s == n.settings()
		if !nets.nadHasPortsOn(n, network) && !(mayHavePorts && nets.nadHasPods(n)) {
			continue
		}
		agreed = cmp.Or(agreed, n.settings())
		if agreed != n.settings() || nets.rows.disruptiveChange(n.conf) != "" {
			return s, inUse
		}
	}
	return cmp.Or(agreed, s), inUse
}

func (nets *networks) nadHasPorts(n *nad) bool { return nets.rows.networksByNAD.Has(n.name) }

func (nets *networks) nadHasPortsOn(n *nad, network string) bool {
	return slices.Contains(slices.Collect(nets.rows.networksByNAD.Get(n.name)), network)
}

// nadHasPods reports whether a NAD has ports, or attached pods in any zone.
func (nets *networks) nadHasPods(n *nad) bool {
	return nets.nadHasPorts(n) || nets.ports.attachedNADs.Has(n.name)
}

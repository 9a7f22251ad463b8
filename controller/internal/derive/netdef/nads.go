// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// NADStatus says whether a NAD of ours is served, and if not, why.
type NADStatus struct {
	Network string          // the network's name, "" when the NAD is invalid
	Conf    *podnet.NetConf // nil when it is not served
	Reason  string
	Message string
}

func (s NADStatus) same(other NADStatus) bool { return reflect.DeepEqual(s, other) }

// nadDecisions collects the status of all NADs while evaluateNADs runs.
type nadDecisions struct {
	nads     map[string]NADStatus
	networks map[string]ServedNADs
	byPrefix map[string]*input.NAD // served NADs by the prefix of their ports' names
	bySwitch map[string]*input.NAD // the first served NAD of each switch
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
	*input.NAD
	networkSettings netsettings.Settings
	inUse           bool
	// switchHolder is the network, and portNamesHolder the NAD, whose rows have names that this NAD needs; "" for none.
	switchHolder, portNamesHolder string
	// disruptive describes how the NAD would change the network in a way that disconnects its pods, and until when. It is "" if it
	// wouldn't.
	disruptive string
	rank       int // in a conflict, the NAD with the higher rank wins
}

func (c nadCandidate) compare(other nadCandidate) int {
	return cmp.Or(other.rank-c.rank, c.CompareAge(other.NAD))
}

// add decides whether a valid NAD is served. The NADs that take precedence must have been added before. If the NAD is
// rejected, winner is the network that it conflicts with. winner is "" if the NAD is served, or if the conflict is
// about a router's addresses, which findConflict has already recorded.
func (d *nadDecisions) add(n nadCandidate) (out NADStatus, winner string) {
	name := n.Conf.Name
	out = NADStatus{Network: name}
	winner = name
	prefix, switchName := podnet.Prefix(n.Name), podnet.SwitchName(name)
	sameNames, first := d.byPrefix[prefix], d.bySwitch[switchName]
	uplinkConflict := d.uplinks.findConflict(n.NAD)
	switch {
	case sameNames != nil:
		out.Reason = podevent.NameCollision
		out.Message = fmt.Sprintf("its ports would have the same names as those of NetworkAttachmentDefinition %s", sameNames.Name)
		winner = sameNames.Conf.Name
	case first != nil && first.Conf.Name != name:
		out.Reason = podevent.NameCollision
		out.Message = fmt.Sprintf("network %q would have the same switch as network %q of NetworkAttachmentDefinition %s", name, first.Conf.Name, first.Name)
		winner = first.Conf.Name
	case cmp.Or(d.recorded[switchName], name) != name:
		out.Reason = podevent.NameCollision
		out.Message = fmt.Sprintf("network %q would have the same switch as network %q, which has pods", name, d.recorded[switchName])
		winner = d.recorded[switchName]
	case n.disruptive != "":
		out.Reason = podevent.ConflictingNetworkConfig
		out.Message = fmt.Sprintf("network %q is in use, and can't change %s", name, n.disruptive)
	case n.inUse && n.Settings() != n.networkSettings && n.networkSettings != netsettings.Settings{}:
		out.Reason = podevent.ConflictingNetworkConfig
		out.Message = fmt.Sprintf("network %q is in use with other settings: %s; it keeps them until the NetworkAttachmentDefinitions of its pods agree on others, or no pod is left", name, netsettings.FirstDifference(n.Settings(), n.networkSettings))
	case first != nil && n.Settings() != first.Settings():
		out.Reason = podevent.ConflictingNetworkConfig
		out.Message = fmt.Sprintf("network %q has other settings in NetworkAttachmentDefinition %s: %s", name, first.Name, netsettings.FirstDifference(n.Settings(), first.Settings()))
	case uplinkConflict != "":
		out.Reason = podevent.ConflictingNetworkConfig
		out.Message = uplinkConflict
		winner = ""
	case n.portNamesHolder != "":
		out.Reason = podevent.NameCollision
		out.Message = fmt.Sprintf("its ports would have the same names as those of NetworkAttachmentDefinition %s, which still exist", n.portNamesHolder)
		winner = "" // The ports of a NAD that isn't served have their backup copies anyway.
	case n.switchHolder != "":
		out.Reason = podevent.NameCollision
		out.Message = fmt.Sprintf("network %q would have the same switch as network %q, which still exists", name, n.switchHolder)
		winner = n.switchHolder
		d.awaited = append(d.awaited, winner)
	default:
		out.Conf = n.Conf
		winner = ""
		d.uplinks.reserve(n.NAD)
		d.byPrefix[prefix] = n.NAD
		d.bySwitch[switchName] = cmp.Or(first, n.NAD)
		d.networks[name] = append(d.networks[name], n.NAD)
	}
	return out, winner
}

// UpdateNADStatus evaluates all NADs again, and stores which of them are served.
func (nets *Networks) UpdateNADStatus() {
	nets.changed = true
	now, ok := nets.containedEvaluation()
	if !ok {
		return
	}
	nets.NADs.SetAll(now.nads)
	nets.Served.SetAll(now.networks)
	nets.Neighbors.SetAll(neighborsAmong(now.networks))
	nets.Disputes.SetAll(now.disputes)
	nets.routerMACs.SetAll(now.uplinks.routerMACs)
	for network, nads := range now.networks {
		nets.derivations.Begin(rowgroup.Network(network))
		nets.derivations.Begin(rowgroup.NodeAddresses(network))
		if len(nads) == 0 {
			continue
		}
		if nads[0].Conf.Topology == podnet.TopologyLayer3 {
			nets.derivations.Begin(rowgroup.NodeSubnets(network))
		}
		if nets.tunnelKeyOf(network, nads[0].Settings()) != 0 {
			nets.derivations.Begin(rowgroup.Transit(network))
		}
		for _, node := range nets.LayoutOf(nads[0].Conf).NodesWithEarlyPort() {
			nets.derivations.Begin(rowgroup.NodePort(network, node))
		}
	}
}

// evaluateNADs decides which NADs are served. If two conflict, the one that agrees with the existing network wins, or
// else the one that has ports, or else the one with attached pods, or else the older one.
func (nets *Networks) evaluateNADs() nadDecisions {
	d := nadDecisions{nads: map[string]NADStatus{}, networks: map[string]ServedNADs{}, byPrefix: map[string]*input.NAD{}, bySwitch: map[string]*input.NAD{}}
	d.disputes = networkConflicts{}
	effective, known := nets.effectiveNADs()
	d.uplinks = nets.uplinksInUse(d.disputes, known, validByNetwork(effective))
	d.recorded = map[string]string{}
	for _, network := range slices.Sorted(nets.rows.RecordedNetworks.Get("")) {
		if nets.otherOwners.Get(network) == "" {
			d.recorded[podnet.SwitchName(network)] = network
		}
	}
	byNetwork, names := map[string][]*input.NAD{}, map[string]int{}
	for _, n := range effective {
		if n.Conf == nil {
			if n.Ours {
				d.nads[n.Name] = NADStatus{Reason: derivation.ReasonOf(n.Err, podevent.InvalidNetworkConfig), Message: n.Err.Error()}
			}
			continue
		}
		if why := nets.LayoutOf(n.Conf).whyUnsupported(); why != "" {
			d.nads[n.Name] = NADStatus{Reason: podevent.InvalidNetworkConfig, Message: fmt.Sprintf("topology %q %s", n.Conf.Topology, why)}
			continue
		}
		if err := nets.checkMove(n); err != nil {
			d.nads[n.Name] = NADStatus{Reason: podevent.ConflictingNetworkConfig, Message: err.Error()}
			continue
		}
		byNetwork[n.Conf.Name] = append(byNetwork[n.Conf.Name], n)
		names[podnet.Prefix(n.Name)]++
	}
	var all []nadCandidate
	foreign := nets.foreignSwitches()
	for name, nads := range byNetwork {
		if holder := nets.otherOwners.Get(name); holder != "" {
			message := fmt.Sprintf("network %q belongs to %s", name, holder)
			for _, n := range nads {
				d.nads[n.Name] = NADStatus{Network: name, Reason: podevent.NameCollision, Message: message}
			}
			continue
		}
		s, inUse := nets.agreedSettings(name, nads, known[name])
		for _, n := range nads {
			c := nadCandidate{NAD: n, networkSettings: s, inUse: inUse}
			if inUse {
				c.disruptive = nets.disruptiveChange(n.Conf, known[name])
			}
			c.switchHolder = nets.switchHolder(name, foreign)
			c.portNamesHolder = nets.portNamesHolder(n)
			c.rank = nets.rankNAD(n, s, names[podnet.Prefix(n.Name)] > 1)
			all = append(all, c)
		}
		d.networks[name] = ServedNADs{}
	}
	slices.SortFunc(all, nadCandidate.compare)
	withPods := map[string][]string{}
	for _, c := range all {
		status, winner := d.add(c)
		d.nads[c.Name] = status
		if winner != "" { // a rejected NAD's ports on the winning network don't count: their nbrows.PortRecord holds that network's settings
			if _, ok := withPods[winner]; !ok {
				withPods[winner] = nets.nadsWithPodsOn(winner, byNetwork[winner])
			}
			hasPodsElsewhere := nets.nadHasPods(c.NAD) && !isAmong(withPods[winner], c.NAD)
			d.disputes.addRejectedNAD(winner, hasPodsElsewhere || nets.objects.HasOtherZones() && len(nets.settingsInUse(winner)) > 1)
		}
	}
	d.releaseAwaitedSwitches()
	maps.DeleteFunc(d.networks, func(network string, served ServedNADs) bool { return len(served) == 0 && !nets.isKept(network, nil) })
	for _, network := range slices.AppendSeq(nets.Transits.orphans(d.networks), maps.Values(d.recorded)) {
		if len(d.networks[network]) == 0 {
			nets.addPlaceholderNAD(d.networks, network, known[network])
		}
	}
	return d
}

// AcceptValidNADs replaces UpdateNADStatus for an Observer, which sees no database rows, and treats every valid NAD as
// served. Only the rows show which of two conflicting NADs is rejected, and a wrong guess would let one namespace empty
// the Services of another. A new pod on the rejected NAD gets no address anyway.
func (nets *Networks) AcceptValidNADs() {
	all := map[string]NADStatus{}
	effective, _ := nets.effectiveNADs()
	for _, n := range effective {
		if n.Conf != nil {
			all[n.Name] = NADStatus{Network: n.Conf.Name, Conf: n.Conf}
		}
	}
	nets.NADs.SetAll(all)
}

// addPlaceholderNAD gives a network without a served NAD a placeholder, so that its existing ports are still served. It
// does nothing if the network's last known settings are invalid or unsupported.
func (nets *Networks) addPlaceholderNAD(to map[string]ServedNADs, network string, known netsettings.Settings) {
	name := slices.Min(nets.nadsWithPodsOn(network, nil))
	conf := nets.withLastKnownNodeSubnets(network, known).NetConf(network, name)
	if conf != nil && nets.LayoutOf(conf).whyUnsupported() == "" {
		to[network] = ServedNADs{{Name: name, Ours: true, Conf: conf}}
	}
}

// rankNAD returns the precedence of a NAD in a conflict; the higher rank wins. wanted holds the settings that its
// network should have. namesCollide means that another NAD's ports would have the same names.
func (nets *Networks) rankNAD(n *input.NAD, wanted netsettings.Settings, namesCollide bool) (rank int) {
	const attached, hasPorts, agrees = 1, 2, 4
	if n.HasInvalidJSONKey() && !nets.nadHasPorts(n) {
		return -1 // it always loses against a correct NAD
	}
	if n.Settings() == wanted || nets.objects.HasOtherZones() && wanted == (netsettings.Settings{}) {
		rank += agrees
	}
	if namesCollide && nets.nadHasPorts(n) {
		rank += hasPorts
	}
	if (namesCollide || wanted == netsettings.Settings{}) && nets.nadHasPods(n) {
		rank += attached
	}
	return rank
}

func (nets *Networks) nadHasPorts(n *input.NAD) bool { return nets.rows.NetworksByNAD.Has(n.Name) }

func (nets *Networks) nadHasPortsOn(n *input.NAD, network string) bool {
	return slices.Contains(slices.Collect(nets.rows.NetworksByNAD.Get(n.Name)), network) || slices.Contains(nets.Transits.nadsWithPods(network), n.Name)
}

// nadHasPods reports whether a NAD has ports, or attached pods in any zone.
func (nets *Networks) nadHasPods(n *input.NAD) bool {
	return nets.nadHasPorts(n) || nets.ports.AttachedNADs.Has(n.Name)
}

// containedEvaluation is evaluateNADs, in which the NADs that make it panic count as invalid. ok is false if it panics
// whatever the NADs are.
func (nets *Networks) containedEvaluation() (d nadDecisions, ok bool) {
	oldestFirst := func() (names []string) {
		for _, n := range slices.SortedFunc(maps.Values(maps.Collect(nets.objects.NADs.All())), (*input.NAD).CompareAge) {
			names = append(names, n.Name)
		}
		return names
	}
	err := nets.failures.Catcher.Share(derivation.WorkMerge, "NADs", oldestFirst, func(blamed map[string]error) {
		nets.blamed = blamed
		d = nets.evaluateNADs()
	})
	nets.failures.Record(derivation.Task{Work: derivation.WorkMerge, Subject: "NADs"}, func() (ours []object.Ref) {
		for name, n := range nets.objects.NADs.All() {
			if n.Ours {
				ours = append(ours, object.NAD(name))
			}
		}
		return ours
	}, err)
	return d, err == nil
}

// networkRename holds the two names of a network whose plugin list is named differently from its first plugin. legacy is
// the first plugin's name.
type networkRename struct{ legacy, name string }

// effectiveNADs returns all NADs, the oldest first, each with the configuration that applies to its pods. It also returns the
// knownSettings of each network that has a valid NAD, rows or port records.
//
// A configuration differs from the written one in two cases, in which running pods would otherwise be moved unintentionally. A network
// that exists under the name of its first plugin keeps that name as long as it has ports. And a NAD with a misspelled, misplaced or
// unsupported key doesn't change the settings of its network.
func (nets *Networks) effectiveNADs() (all []*input.NAD, known map[string]netsettings.Settings) {
	postponed := nets.renamesBlockedByPorts()
	for _, n := range nets.objects.NADs.All() {
		if bug := nets.blamed[n.Name]; bug != nil && n.Ours {
			n = input.StandInNAD(n.Source, n, bug)
		}
		if n.Legacy != nil && postponed[pendingNetworkRename(n)] {
			n = n.WithConf(n.Legacy)
		}
		all = append(all, n)
	}
	slices.SortFunc(all, (*input.NAD).CompareAge)
	byNetwork := validByNetwork(all)
	networks := slices.AppendSeq(slices.Collect(maps.Keys(byNetwork)), nets.rows.RecordedNetworks.Get(""))
	for network := range nets.rows.Topologies.All() {
		networks = append(networks, network)
	}
	known = map[string]netsettings.Settings{}
	for _, network := range networks {
		if _, ok := known[network]; !ok {
			known[network] = nets.knownSettings(network, byNetwork[network])
		}
	}
	for i, n := range all {
		if n.HasInvalidJSONKey() {
			all[i] = nets.withSettingsDespiteBadKey(n, known[n.Conf.Name])
		}
	}
	return all, known
}

func validByNetwork(nads []*input.NAD) map[string][]*input.NAD {
	byNetwork := map[string][]*input.NAD{}
	for _, n := range nads {
		if n.Conf != nil {
			byNetwork[n.Conf.Name] = append(byNetwork[n.Conf.Name], n)
		}
	}
	return byNetwork
}

func (nets *Networks) renamesBlockedByPorts() map[networkRename]bool {
	postponed := map[networkRename]bool{}
	for _, n := range nets.objects.NADs.All() {
		if n.Legacy == nil {
			continue
		}
		if nets.nadHasPortsOn(n, n.Legacy.Name) || slices.Contains(slices.Collect(nets.ports.GrantingNetworks.Get(n.Name)), n.Legacy.Name) {
			postponed[pendingNetworkRename(n)] = true
		}
	}
	return postponed
}

func pendingNetworkRename(n *input.NAD) networkRename {
	return networkRename{legacy: n.Legacy.Name, name: n.Conf.Name}
}

// The ports of a NAD follow it when it names another network. What the controller has granted is stored in the pod's
// annotation and isn't checked again, so it would then count on a network for which no administrator has meant it.

// checkMove returns an error if a valid NAD has ports with grants on another network than the one that it names. The zone
// of such a port rejects the NAD first, and therefore writes a port record, from which the other zones learn of it.
func (nets *Networks) checkMove(n *input.NAD) error {
	recorded := slices.Sorted(nets.ports.GrantingNetworks.Get(n.Name))
	for _, old := range slices.Concat(slices.Sorted(nets.rows.NetworksByNAD.Get(n.Name)), recorded) {
		if old != n.Conf.Name && (slices.Contains(recorded, old) || nets.hasGrantsOn(n, old)) {
			return fmt.Errorf("its pods have addresses or privileges that were granted on network %q, so it can't name network %q until these pods are gone", old, n.Conf.Name)
		}
	}
	return nil
}

func (nets *Networks) hasGrantsOn(n *input.NAD, network string) bool {
	for k := range nets.rows.ByNetwork.Get(network) {
		if k.NAD() != n.Name {
			continue
		}
		_, e, ok := nets.objects.EntryOf(k)
		if ok && e.HasGrants() {
			return true
		}
	}
	return false
}

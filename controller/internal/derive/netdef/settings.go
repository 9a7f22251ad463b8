// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// This file decides which settings a network has while its NADs disagree with each other, or with its running pods.
//
// A zone's rows show what its own pods run with. Otherwise they show only what its controller saw last, which may have missed any
// number of edits. So with several zones the pods decide: a pod runs with the settings of its NAD, unless its zone has rejected those
// and written a port record. The rows of a zone without pods count only while it waits for such records.

// recordTime is how long a zone waits for port records after an edit, if the leases don't show whether pods ran before that edit.
const recordTime = 30 * time.Second

// knownSettings returns the settings that a network's pods run with. They are zero if any will do. nads are the network's valid NADs,
// the oldest first.
func (nets *Networks) knownSettings(network string, nads []*input.NAD) netsettings.Settings {
	own := nets.rows.LastKnownSettings(network).Shared()
	if !nets.objects.HasOtherZones() {
		return own
	}
	nads = slices.DeleteFunc(slices.Clone(nads), (*input.NAD).HasInvalidJSONKey)
	if len(nads) > 0 && haveSettings(nads, own) && len(nets.rows.RecordedSettings(network)) == 0 {
		return own // The usual case reads nothing that a pod's start would change.
	}
	names := nets.nadsWithPodsOn(network, nads)
	withPods := nadsAmong(names, nads)
	if inUse := nets.settingsInUse(network); len(inUse) > 0 {
		return nets.chooseAmong(inUse, network, slices.Concat(withPods, nads))
	}
	switch {
	case len(names) == 0:
		return netsettings.Settings{}
	case len(withPods) < len(names), !haveSettings(withPods, withPods[0].Settings()), nets.mayHaveOlderPods(withPods[0], own):
		return own // The pods' zones are about to write records.
	}
	return withPods[0].Settings()
}

func haveSettings(nads []*input.NAD, s netsettings.Settings) bool {
	return !slices.ContainsFunc(nads, func(n *input.NAD) bool { return n.Settings() != s })
}

// settingsInUse returns the settings that a network's ports are known to have in any zone. Those of this zone come first.
func (nets *Networks) settingsInUse(network string) (all []netsettings.Settings) {
	if own := nets.rows.LastKnownSettings(network).Shared(); nets.rows.ByNetwork.Has(network) && own != (netsettings.Settings{}) {
		all = append(all, own)
	}
	for _, s := range nets.rows.RecordedSettings(network) {
		if !slices.Contains(all, s.Shared()) {
			all = append(all, s.Shared())
		}
	}
	return all
}

// chooseAmong returns the first NAD's settings that are in use somewhere, and that this zone's pods can follow. There is a choice only
// if a zone with pods has missed an edit.
func (nets *Networks) chooseAmong(inUse []netsettings.Settings, network string, nads []*input.NAD) netsettings.Settings {
	for _, n := range nads {
		if slices.Contains(inUse, n.Settings()) && (!nets.rows.ByNetwork.Has(network) || nets.disruptiveChangeFrom(inUse[0], n.Conf) == "") {
			return n.Settings()
		}
	}
	return inUse[0]
}

// nadsWithPodsOn returns the names of the NADs that have pods on a network, in any zone. nads are the network's valid NADs.
func (nets *Networks) nadsWithPodsOn(network string, nads []*input.NAD) []string {
	names := slices.AppendSeq(nets.Transits.nadsWithPods(network), nets.rows.NADsByNetwork.Get(network))
	for _, n := range nads {
		if nets.objects.HasOtherZones() && nets.ports.AttachedNADs.Has(n.Name) && !nets.nadHasPorts(n) {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isAmong reports whether a result of nadsWithPodsOn, which is sorted, has a NAD.
func isAmong(names []string, n *input.NAD) bool {
	_, found := slices.BinarySearch(names, n.Name)
	return found
}

func nadsAmong(names []string, nads []*input.NAD) []*input.NAD {
	return slices.DeleteFunc(slices.Clone(nads), func(n *input.NAD) bool { return !isAmong(names, n) })
}

// leasesOn returns the leases of the pods on a network, in any zone.
func (nets *Networks) leasesOn(network string, nads []*input.NAD) (leases []nodesubnet.Lease) {
	for _, nad := range nets.nadsWithPodsOn(network, nads) {
		leases = slices.AppendSeq(leases, nets.ports.LeasesByNAD.Get(nad))
	}
	return leases
}

// mayHaveOlderPods reports whether pods of other zones may still run with old settings, and couldn't follow a NAD from there.
func (nets *Networks) mayHaveOlderPods(n *input.NAD, old netsettings.Settings) bool {
	if nets.disruptiveChangeFrom(old, n.Conf) == "" {
		return false
	}
	return slices.ContainsFunc(nets.leasesOn(n.Conf.Name, []*input.NAD{n}), func(l nodesubnet.Lease) bool {
		return mayComeFrom(old, l) && (!mayComeFrom(n.Settings(), l) || nets.awaitsRecords(n))
	})
}

// awaitsRecords reports whether the zones of a NAD's pods may still have to write the records by which they reject its last edit.
func (nets *Networks) awaitsRecords(n *input.NAD) bool {
	return !nets.derivations.Passed(n.FirstRead.Add(recordTime))
}

// mayComeFrom reports whether a pod can have a lease on a network with these settings.
func mayComeFrom(s netsettings.Settings, l nodesubnet.Lease) bool {
	subnet, err := netip.ParsePrefix(s.Subnet)
	switch {
	case err != nil, !l.Subnet.IsValid():
		return true
	case s.Topology == podnet.TopologyLayer3:
		return l.MayBeNodeSubnetIn(subnet)
	}
	return nodesubnet.IsSameOrGrown(l.Subnet, subnet)
}

// agreedSettings returns the settings that a network should have, given its valid NADs and its knownSettings. It returns
// the zero settings if any will do. inUse means that the network has ports and that some NAD wants other settings.
//
// A network keeps its settings until all NADs with ports on it agree on new ones. One NAD therefore can't move the pods
// of another, even while that other NAD is missing or names another network. A rejected or newly arrived NAD has no
// ports here, and so no influence. Because rows can be lost, attached pods count as ports, unless their NAD differs from the
// network's known settings.
func (nets *Networks) agreedSettings(network string, nads []*input.NAD, known netsettings.Settings) (s netsettings.Settings, inUse bool) {
	if haveSettings(nads, known) && len(nets.rows.RecordedSettings(network)) == 0 {
		return known, false // no NAD wants other settings
	}
	names := nets.nadsWithPodsOn(network, nads)
	inUse = len(names) > 0
	if len(nadsAmong(names, nads)) < len(names) { // A NAD with pods is missing or invalid.
		return known, inUse
	}
	var agreed netsettings.Settings
	for _, n := range nads {
		mayHavePorts := known == netsettings.Settings{} || known == n.Settings()
		if !isAmong(names, n) && !(mayHavePorts && nets.nadHasPods(n)) {
			continue
		}
		agreed = cmp.Or(agreed, n.Settings())
		if agreed != n.Settings() || nets.disruptiveChange(n.Conf, known) != "" {
			return known, inUse
		}
	}
	return cmp.Or(agreed, known), inUse
}

// disruptiveChange returns the field disruptive of a nadCandidate.
func (nets *Networks) disruptiveChange(conf *podnet.NetConf, known netsettings.Settings) string {
	if nets.rows.HasOtherTopology(conf) && nets.rows.ByNetwork.Has(conf.Name) { // The switch of an early release has no settings.
		return describeTopologyChange(conf)
	}
	for _, old := range append([]netsettings.Settings{known}, nets.rows.RecordedSettings(conf.Name)...) {
		if what := nets.disruptiveChangeFrom(old, conf); what != "" {
			return what
		}
	}
	return ""
}

// disruptiveChangeFrom describes how a configuration differs from old settings in a way that the pods with those can't follow, and until
// when. It is "" if it doesn't. A pod that still waits for its first lease holds no subnet.
func (nets *Networks) disruptiveChangeFrom(old netsettings.Settings, conf *podnet.NetConf) string {
	if old != (netsettings.Settings{}) && old.Topology != netsettings.Of(conf).Topology { // The nodes have set the pods up for the old one.
		return describeTopologyChange(conf)
	}
	what := nets.LayoutOf(conf).disruptiveSubnetChange(old)
	if what == "" {
		return ""
	}
	subnet, _ := netip.ParsePrefix(old.Subnet)
	holds := func(l nodesubnet.Lease) bool { return !l.Subnet.IsValid() || l.Subnet.Overlaps(subnet) }
	if !slices.ContainsFunc(nets.leasesOn(conf.Name, []*input.NAD{{Name: conf.NADName}}), holds) {
		return ""
	}
	return what
}

func describeTopologyChange(conf *podnet.NetConf) string {
	return fmt.Sprintf("its topology to %q until no pod is left", conf.Topology)
}

// isKept reports whether a network keeps its router's addresses and its tunnel key against older NADs. Only the rows show that a
// network without pods was first, so that counts only if there is one database.
func (nets *Networks) isKept(network string, nads []*input.NAD) bool {
	return !nets.objects.HasOtherZones() || len(nets.nadsWithPodsOn(network, nads)) > 0
}

// withSettingsDespiteBadKey returns a NAD with a misspelled, misplaced or unsupported key as it applies: with the known settings of its
// network. A new network gets the settings with the key corrected, so that a misspelled vlanID never puts a pod on the untagged
// network after the database was lost, or in a new zone.
func (nets *Networks) withSettingsDespiteBadKey(n *input.NAD, known netsettings.Settings) *input.NAD {
	predatesSettings := nets.rows.Get(rowgroup.Network(n.Conf.Name)).Present && nets.rows.LastKnownSettings(n.Conf.Name) == netsettings.Settings{}
	if known == (netsettings.Settings{}) && !predatesSettings && n.Intended != nil {
		known = netsettings.Of(n.Intended)
	}
	return n.WithConf(known.ApplyTo(*n.Conf))
}

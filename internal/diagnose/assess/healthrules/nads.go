// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plugintype"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding/objectrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// A NAD has no status, so its faults are found in the NADs themselves, and the controllers that are asked add what only OVN shows.
// A conflict is reported on the NAD that is more likely to be the mistake, and names the other.

// addNADs adds the faults of our NADs, and counts them. It counts the findings about NADs that were added earlier too.
func (h *Health) addNADs(c Cluster) {
	working := c.workingNADs()
	var ours, valid []string
	for _, key := range c.nadsByPrecedence(working) {
		config := c.NADs[key]
		if !c.serves(config) {
			continue
		}
		ours = append(ours, key)
		if err := config.Refusal(); err != nil {
			h.Findings = append(h.Findings, nadFinding(key, podevent.InvalidNetworkConfig, "%v", err))
		} else if config.Legacy == nil { // Otherwise only the rows show which name its network has.
			valid = append(valid, key)
		}
	}
	h.Findings = slices.Concat(h.Findings, c.differingSettings(valid, working), c.collidingNames(valid), c.overlappingRouters(valid), c.rejectedNodeSubnets(valid))
	h.Findings = append(h.Findings, c.furtherRejections(h.Findings)...)
	broken := sets.New(faultyNADs(h.Findings)...)
	for _, a := range c.Attachments {
		broken.Insert(faultyNADs(a.Findings)...)
	}
	for _, key := range ours {
		h.count(nadKind, broken.Has(key), working.Has(key))
	}
}

func faultyNADs(findings []finding.Finding) (keys []string) {
	for _, f := range findings {
		if f.Subject.Kind == finding.Network && assess.IsFault(f) {
			keys = append(keys, podnet.NADName(f.Subject.Network))
		}
	}
	return keys
}

// workingNADs returns the NADs that have a working attachment. The controller serves these, or it would have recorded a problem.
func (c Cluster) workingNADs() sets.Set[string] {
	working := sets.New[string]()
	for _, a := range c.Attachments {
		if a.Works {
			working.Insert(a.NAD)
		}
	}
	return working
}

func nadFinding(key, reason, format string, args ...any) finding.Finding {
	namespace, name, _ := strings.Cut(key, "/")
	return ReportedObject{Kind: nadKind, Namespace: namespace, Name: name}.findingOf(reason, fmt.Sprintf(format, args...))
}

// nadsByPrecedence returns the keys of all NADs. The working ones come first, and then the older.
func (c Cluster) nadsByPrecedence(working sets.Set[string]) []string {
	byAge := slices.SortedFunc(maps.Keys(c.NADs), func(a, b string) int {
		return cmp.Or(c.NADsCreated[a].Compare(c.NADsCreated[b]), cmp.Compare(a, b))
	})
	first := slices.DeleteFunc(slices.Clone(byAge), func(key string) bool { return !working.Has(key) })
	return append(first, slices.DeleteFunc(byAge, working.Has)...)
}

// hasNetworks reports whether any NAD defines a network of ours.
func (c Cluster) hasNetworks() bool {
	for _, config := range c.NADs {
		if c.serves(config) && config.Conf != nil {
			return true
		}
	}
	return false
}

// differingSettings reports the NADs that disagree with a working NAD of their network, or else with most others, or else with the oldest.
func (c Cluster) differingSettings(nads []string, working sets.Set[string]) (faults []finding.Finding) {
	type definition struct {
		network  string
		settings netsettings.Settings
	}
	definitionOf := func(key string) definition {
		return definition{c.NADs[key].Conf.Name, netsettings.Of(c.NADs[key].Conf)}
	}
	namespaces := map[definition][]string{} // one for each NAD
	for _, key := range nads {
		namespaces[definitionOf(key)] = append(namespaces[definitionOf(key)], path.Dir(key))
	}
	usual := map[string]string{} // a NAD by the name of its network
	for _, key := range nads {
		d := definitionOf(key)
		if other := usual[d.network]; other == "" || !working.Has(other) && outvotes(namespaces[d], namespaces[definitionOf(other)]) {
			usual[d.network] = key
		}
	}
	for _, key := range nads {
		d := definitionOf(key)
		other := usual[d.network]
		if difference := netsettings.FirstDifference(d.settings, definitionOf(other).settings); difference != "" {
			faults = append(faults, nadFinding(key, podevent.ConflictingNetworkConfig,
				"network %q has other settings in %s %s, so one of the two is rejected: %s", d.network, nadKind, other, difference))
		}
	}
	return faults
}

// outvotes compares two groups of NADs, given the namespace of each. Against others, a namespace has only one vote.
func outvotes(these, those []string) bool {
	a := sets.New(these...)
	b := sets.New(those...)
	return len(a) > len(b) || a.Equal(b) && len(these) > len(those)
}

// collidingNames reports the NADs whose rows would have the names of another's.
func (c Cluster) collidingNames(nads []string) (faults []finding.Finding) {
	byPrefix := map[string]string{}
	bySwitch := map[string]string{}
	for _, key := range nads {
		conf := c.NADs[key].Conf
		prefix := podnet.Prefix(key)
		switchName := podnet.SwitchName(conf.Name)
		byPrefix[prefix] = cmp.Or(byPrefix[prefix], key)
		bySwitch[switchName] = cmp.Or(bySwitch[switchName], key)
		switch first := c.NADs[bySwitch[switchName]].Conf; {
		case byPrefix[prefix] != key:
			faults = append(faults, nadFinding(key, podevent.NameCollision,
				"its ports would have the same names as those of %s %s, so one of the two is rejected", nadKind, byPrefix[prefix]))
		case first.Name != conf.Name || !plugintype.CanShareNetwork(first.Type, conf.Type):
			faults = append(faults, nadFinding(key, podevent.NameCollision,
				"network %q of type %s would have the same switch as network %q of type %s in %s %s, so one of the two is rejected",
				conf.Name, conf.Type, first.Name, first.Type, nadKind, bySwitch[switchName]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(c.NADs)) {
		declared := c.NADs[key].Declared
		if declared.Plugin != plugintype.OVNKubernetes || c.serves(c.NADs[key]) {
			continue
		}
		ours := bySwitch[podnet.SwitchName(declared.Network)]
		conf := c.NADs[ours].Conf
		if conf != nil && conf.Name == declared.Network && (c.IsBesideOVNKubernetes || !plugintype.Serves(declared.Plugin, conf.Type)) {
			faults = append(faults, nadFinding(key, podevent.NameCollision,
				"network %q is also a network of plugin type %s in %s %s, whose rows have the same names", conf.Name, conf.Type, nadKind, ours))
		}
	}
	return faults
}

// overlappingRouters reports the layer2 networks that need addresses of an earlier one on the same VLAN.
func (c Cluster) overlappingRouters(nads []string) (faults []finding.Finding) {
	byVLAN := map[string][]netsettings.RouterAddresses{}
	for _, key := range nads {
		conf := c.NADs[key].Conf
		settings := netsettings.Of(conf)
		router, isRouted := netsettings.RouterAddressesOf(settings, conf.Name)
		on := evidence.SegmentName(conf.PhysicalNetworkName, conf.VLANID)
		if !isRouted || slices.Contains(byVLAN[on], router) {
			continue
		}
		for _, other := range byVLAN[on] {
			if what := router.Overlap(other, settings.NextHop); what != "" {
				faults = append(faults, nadFinding(key, podevent.ConflictingNetworkConfig,
					"%s is also set for network %q on %s: each network needs its own", what, other.Network, on))
				break
			}
		}
		byVLAN[on] = append(byVLAN[on], router)
	}
	return faults
}

// furtherRejections returns the controllers' problems with NADs. It leaves out the reasons of the known findings, because those may
// be about the other NAD of the same conflict.
func (c Cluster) furtherRejections(known []finding.Finding) (faults []finding.Finding) {
	if c.Daemons == nil {
		return nil
	}
	for _, pod := range slices.Sorted(maps.Keys(c.Daemons.Answers)) {
		for _, p := range c.Daemons.Answers[pod].NADProblems {
			isKnown := slices.ContainsFunc(known, func(f finding.Finding) bool { return f.Reason == p.Reason })
			p.Network = p.Namespace + "/" + p.Name
			if _, isRead := c.NADs[p.Network]; isRead && !isKnown {
				faults = append(faults, objectrules.OfObject(p))
			}
		}
	}
	return faults
}

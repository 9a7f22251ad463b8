// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// networkRename holds the two names of a network whose plugin list is named differently from its first plugin. legacy is
// the first plugin's name.
type networkRename struct{ legacy, name string }

// effectiveNADs returns all NADs, each with the configuration that applies to its pods. This differs from the written
// configuration in two cases, in which running pods would otherwise be moved unintentionally. A network that exists
// under the name of its first plugin keeps that name as long as it has ports. And a NAD with a misspelled, misplaced or
// unsupported key doesn't change the settings of its network.
func (nets *networks) effectiveNADs() []*nad {
	postponed := nets.renamesBlockedByPorts()
	var all []*nad
	for _, n := range nets.objects.nads.All() {
		if bug := nets.blamed[n.name]; bug != nil && n.ours {
			n = standInNAD(n.source, n, bug)
		}
		if n.legacy != nil && postponed[n.pendingNetworkRename()] {
			n = n.withConf(n.legacy)
		}
		if n.hasInvalidJSONKey() {
			n = n.withConf(nets.settingsDespiteBadKey(n).applyTo(*n.conf))
		}
		all = append(all, n)
	}
	return all
}

// settingsDespiteBadKey returns the settings to use for a NAD with a misspelled, misplaced or unsupported key: the last
// known settings of its network. A new network gets the settings with the key corrected, so that a misspelled vlanID
// never puts a pod on the untagged network after the database was lost, or in a new zone.
func (nets *networks) settingsDespiteBadKey(n *nad) networkSettings {
	known := nets.rows.lastKnownSettings(n.conf.Name)
	if known != (networkSettings{}) || nets.rows.Get(rowgroup.Network(n.conf.Name)).present || n.intended == nil {
		return known
	}
	return settingsOf(n.intended)
}

func (nets *networks) renamesBlockedByPorts() map[networkRename]bool {
	postponed := map[networkRename]bool{}
	for _, n := range nets.objects.nads.All() {
		if n.legacy == nil {
			continue
		}
		if nets.nadHasPortsOn(n, n.legacy.Name) || slices.Contains(slices.Collect(nets.ports.grantingNetworks.Get(n.name)), n.legacy.Name) {
			postponed[n.pendingNetworkRename()] = true
		}
	}
	return postponed
}

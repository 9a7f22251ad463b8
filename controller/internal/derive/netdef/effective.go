// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
)

// networkRename holds the two names of a network whose plugin list is named differently from its first plugin. legacy is
// the first plugin's name.
type networkRename struct{ legacy, name string }

// effectiveNADs returns all NADs, each with the configuration that applies to its pods. This differs from the written
// configuration in two cases, in which running pods would otherwise be moved unintentionally. A network that exists
// under the name of its first plugin keeps that name as long as it has ports. And a NAD with a misspelled, misplaced or
// unsupported key doesn't change the settings of its network.
func (nets *Networks) effectiveNADs() []*input.NAD {
	postponed := nets.renamesBlockedByPorts()
	var all []*input.NAD
	for _, n := range nets.objects.NADs.All() {
		if bug := nets.blamed[n.Name]; bug != nil && n.Ours {
			n = input.StandInNAD(n.Source, n, bug)
		}
		if n.Legacy != nil && postponed[pendingNetworkRename(n)] {
			n = n.WithConf(n.Legacy)
		}
		if n.HasInvalidJSONKey() {
			n = n.WithConf(nets.settingsDespiteBadKey(n).ApplyTo(*n.Conf))
		}
		all = append(all, n)
	}
	return all
}

// settingsDespiteBadKey returns the settings to use for a NAD with a misspelled, misplaced or unsupported key: the last
// known settings of its network. A new network gets the settings with the key corrected, so that a misspelled vlanID
// never puts a pod on the untagged network after the database was lost, or in a new zone.
func (nets *Networks) settingsDespiteBadKey(n *input.NAD) netsettings.Settings {
	known := nets.rows.LastKnownSettings(n.Conf.Name)
	if known != (netsettings.Settings{}) || nets.rows.Get(rowgroup.Network(n.Conf.Name)).Present || n.Intended == nil {
		return known
	}
	return netsettings.Of(n.Intended)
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

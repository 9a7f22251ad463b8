// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// The networks a-b and a.b have the same names in OVN, and a row finds its switch by name. So neither is served while the
// other's switch exists, whatever has become of that one's NADs. In the same way, a NAD's ports hold their names.

// portNamesHolder returns the other NAD whose ports have the names that a NAD without ports needs, or "".
func (nets *Networks) portNamesHolder(n *input.NAD) (holder string) {
	for other := range nets.rows.NADsByPrefix.Get(podnet.Prefix(n.Name)) {
		if other == n.Name {
			return ""
		}
		holder = max(holder, other)
	}
	return holder
}

// foreignSwitches maps the names of switches to the networks that other programs hold.
func (nets *Networks) foreignSwitches() map[string]string {
	byName := map[string]string{}
	for network := range nets.otherOwners.All() {
		name := podnet.SwitchName(network)
		byName[name] = max(byName[name], network)
	}
	return byName
}

// switchHolder returns the other network that has the name which a network needs for its switch, or "". foreign is the
// result of foreignSwitches.
func (nets *Networks) switchHolder(network string, foreign map[string]string) string {
	if nets.rows.Get(rowgroup.Network(network)).Present {
		return ""
	}
	name := podnet.SwitchName(network)
	holder := foreign[name]
	for other := range nets.rows.NetworksBySwitch.Get(name) {
		holder = max(holder, other)
	}
	return holder
}

// releaseAwaitedSwitches gives up the networks that have no served NAD, and whose names others wait for. Their rows are
// then deleted as soon as they have no ports.
func (d *nadDecisions) releaseAwaitedSwitches() {
	for _, network := range d.awaited {
		if len(d.networks[network]) == 0 {
			delete(d.networks, network)
		}
	}
}

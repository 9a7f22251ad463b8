// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// stationsExtension returns what the further stations behind its NIC add to a port. A station is in the column addresses
// without its IP address. So OVN answers neither DHCP nor ARP for it, and the old port of a migrated VM doesn't answer the
// station's own probes.
func (pp *podPorts) stationsExtension(port admittedPort) (x portExtension) {
	p, e := port.pod, port.entry
	if e.maxStations() == 0 {
		return x
	}
	// A disabled port's row doesn't hold the MAC address of a new station against other ports.
	disabled := pp.migrations.stateOf(port.key, p, e).disabled
	admitted, rejected := pp.arbiter.admitStations(p, e, port.network, !disabled)
	answer := podnet.Admission{Rejected: rejected}
	var listed []string
	for _, s := range admitted {
		x.addresses = append(x.addresses, s.entry.mac)
		x.security = append(x.security, s.entry.mac+" "+stationPortSecurity(s))
		listed = append(listed, formatStation(s))
		answer.Admitted = append(answer.Admitted, s.entry.mac)
		if len(s.addrs) < len(s.entry.addrs) {
			answer.Conflicting = append(answer.Conflicting, s.entry.mac)
		}
		if !disabled { // the ADD of a migration's target must not fail because of a station
			x.problems = append(x.problems, s.problems...)
		}
	}
	x.shared = addressesOf(admitted)
	if len(listed) > 0 {
		x.externalIDs = map[string]string{stationsKey: strings.Join(listed, " ")}
	}
	if !answer.Equal(e.admission) {
		x.edit = func(entry *podnet.Entry) { entry.Admission = &answer }
	}
	if e.Answer != nil {
		on := pp.networks.topology(port.network)
		x.acls = []nbdb.ACL{pp.networks.policyNetwork(port.network).StationsOfAnsweredPort(on.Switch, on.SitePort, port.key.PortName(), e.mac)}
	}
	return x
}

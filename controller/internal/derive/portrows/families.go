// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portrows

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// turnedOffFamilyProblems returns a problem if a port has lost addresses because its network no longer has their family.
// The problem is advisory if the port keeps an address of the other family.
func (pp *Ports) turnedOffFamilyProblems(port admittedPort) []problem.Problem {
	e := port.entry
	var setting string
	var lost []netip.Addr
	switch {
	case !e.IPv6Only && !pp.networks.NetworkHasIPv4(port.network):
		setting = "ipam.ipv4"
		lost = e.ClientAddresses().Own().IPv4().Addrs()
	case e.IPv6 && !pp.networks.NetworkHasIPv6(port.network):
		setting = "ipam.ipv6"
		lost = e.ClientAddresses().Own().IPv6().Addrs()
	}
	if len(lost) == 0 {
		return nil
	}
	message := fmt.Sprintf("%s of network %q was turned off after the pod had started, so OVN drops its traffic from %s: undo that, or restart the workload",
		setting, port.network, nbrows.JoinAddrs(lost))
	out := problem.New(object.Pod(port.key.PodName()), podevent.IPFamilyTurnedOff, message)
	out.Advisory = slices.ContainsFunc(port.addrs, netip.Addr.IsGlobalUnicast)
	return []problem.Problem{out}
}

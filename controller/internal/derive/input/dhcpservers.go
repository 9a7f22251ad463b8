// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// DHCPServers returns the addresses to which the DHCP clients of an attachment may have to send by unicast. These include
// the server of a lease that has ended, because the guest may not know that, and then asks that server first.
func (e Entry) DHCPServers() (servers []netip.Addr) {
	for _, client := range e.Clients() {
		servers = append(servers, client.Server, client.Renewal.LapsedServer)
	}
	if e.Answer != nil {
		servers = append(servers, netip.MustParseAddr(podnet.AnsweringServer))
	}
	return slices.DeleteFunc(servers, func(a netip.Addr) bool { return !a.Is4() })
}

// HasUnreportedDHCPServer reports whether an attachment has a lease whose server its entry never names. That is so if
// the CNI dhcp plugin keeps a pod's lease, and if ovnkube-node has attached a guest. No workload can choose either.
func (e Entry) HasUnreportedDHCPServer() bool {
	if e.IsVM {
		return e.IsOVNKubeGuest()
	}
	return e.LeasesIPv4() && e.IPv4Prefix().IsValid() && !e.Server.IsValid()
}

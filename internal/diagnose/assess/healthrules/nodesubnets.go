// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/netsettings"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// rejectedNodeSubnets reports the items of ipam.relay.nodeSubnets that don't apply, by the controller's own rule.
func (c Cluster) rejectedNodeSubnets(nads []string) (faults []finding.Finding) {
	type definition struct {
		network  string
		settings netsettings.Settings
	}
	oldestFirst := slices.SortedFunc(slices.Values(nads), func(a, b string) int {
		return cmp.Or(c.NADsCreated[a].Compare(c.NADsCreated[b]), cmp.Compare(a, b))
	})
	lists := map[definition][]nodesubnet.List{}
	for _, key := range oldestFirst {
		if conf := c.NADs[key].Conf; conf.Topology == podnet.TopologyLayer3 {
			d := definition{conf.Name, netsettings.Of(conf)}
			lists[d] = append(lists[d], nodesubnet.ListOf(key, conf))
		}
	}
	if len(lists) == 0 {
		return nil
	}
	leases := map[string][]nodesubnet.Lease{} // by network
	for _, a := range c.Attachments {
		address, err := netip.ParsePrefix(a.Address)
		gateway, _ := netip.ParseAddr(a.Gateway)
		isRejected := slices.ContainsFunc(a.Findings, func(f finding.Finding) bool { return f.Reason == podevent.AddressRefused })
		if conf := c.NADs[a.NAD].Conf; conf != nil && err == nil && !isRejected {
			leases[conf.Name] = append(leases[conf.Name], nodesubnet.LeaseOf(a.Node, address, gateway))
		}
	}
	problems := map[string]map[string]string{}
	for d, ofNetwork := range lists {
		maps.Copy(problems, nodesubnet.Decide(ofNetwork[0].Whole, ofNetwork, leases[d.network]).Problems())
	}
	for _, key := range nads {
		for _, reason := range slices.Sorted(maps.Keys(problems[key])) {
			faults = append(faults, nadFinding(key, reason, "%s", problems[key][reason]))
		}
	}
	return faults
}

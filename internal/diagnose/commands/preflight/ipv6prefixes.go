// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ipv6Prefixes reports the guests of v0.10.0 whose IPv6 address a later version may refuse at their next start.
func (a *analysis) ipv6Prefixes() {
	daemons := a.cluster.nodeDaemons()
	if daemons == nil || slices.ContainsFunc(daemons.Spec.Template.Spec.Containers, isUpgraded) {
		return
	}
	guests := guestsInUnknownPrefixes(a.cluster.AttachedPods)
	if len(guests) == 0 {
		return
	}
	a.unknown("IPv6 prefixes", "no other address shows that a router advertises the prefix of %s", plaintext.FirstFew(guests, namedPods))
	a.todo("The guests under \"IPv6 prefixes\" keep their addresses until they restart. If such an address is static, and no router advertises its prefix, " +
		"grant the VM's namespace a range with the address in a NetworkGrant with adoption.enabled (docs/guides/import-vms.md#open-a-whole-range).")
}

// guestsInUnknownPrefixes describes the guests' IPv6 addresses that nothing in the API vouches for. The API doesn't have the routers'
// advertisements. But a /64 is known on a NAD if a pod has an address in it, if SLAAC has made one of a MAC address, or if one is granted.
func guestsInUnknownPrefixes(pods []AttachedPod) (guests []string) {
	type subnet struct {
		nad    string
		prefix netip.Prefix
	}
	known, chosen := map[subnet]bool{}, map[subnet][]string{}
	for _, p := range pods {
		isVM := podnet.VMName(p.Pod) != ""
		for nadKey, entry := range p.Entries {
			for _, address := range portaddr.OfNIC(entry, isVM).IPv6().Where(portaddr.Address.IsUsed) {
				addr := address.Addr()
				s := subnet{podnet.NADName(nadKey), netip.PrefixFrom(addr, 64).Masked()}
				if !isVM || address.HasGrant() || addr.IsLinkLocalUnicast() || bytes.Equal(podnet.MACOf(addr), entry.MAC) {
					known[s] = true
				} else {
					chosen[s] = append(chosen[s], fmt.Sprintf("%s (%s)", addr, p.name()))
				}
			}
		}
	}
	for s, addresses := range chosen {
		if !known[s] {
			guests = append(guests, addresses...)
		}
	}
	slices.Sort(guests)
	return guests
}

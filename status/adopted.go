// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// setAdopted adds the addresses that the guest has adopted or claimed. An adopted IPv4 address takes the place of a
// missing lease.
func (a *Attachment) setAdopted(e podnet.Entry, addresses portaddr.List) {
	a.Adopted = podnet.Texts(addresses.From(portaddr.Adopted, portaddr.Confirmed).Prefixes())
	a.Claimed = podnet.Texts(addresses.From(portaddr.Adopted, portaddr.Requested).Addrs())
	ipv4 := addresses.Own().IPv4()
	if len(ipv4) == 0 || ipv4[0].Source != portaddr.Adopted {
		return
	}
	a.Address = ipv4[0].Prefix.String()
	a.setEnd(leaseend.End{Kind: leaseend.Never})
	if gateway := e.Adoption.Gateway(); gateway.IsValid() {
		a.Gateway = gateway.String()
	}
	if a.Lease == podnet.StateLost {
		a.Lease = podnet.StateBound
	}
}

// reliesOnAdoption reports whether the address that the attachment needs in order to work is an adopted one.
func (a Attachment) reliesOnAdoption() bool {
	return slices.Contains(a.Adopted, a.Address) || a.IPv6Only && len(a.Adopted) > 0
}

// furtherIPv4 returns the adopted IPv4 addresses other than Address.
func (a Attachment) furtherIPv4() []string {
	return slices.DeleteFunc(slices.Clone(a.Adopted), func(text string) bool { return text == a.Address || strings.Contains(text, ":") })
}

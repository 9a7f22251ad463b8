// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/portaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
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

// addRejections adds the controller's rejections of claims, unless the node daemon has recorded such problems already.
func (a *Attachment) addRejections(adoption *podnet.Adoption) {
	if adoption == nil || isRecorded(a.Problems, podevent.AddressNotAdopted) {
		return
	}
	// An open lease may be only the ADD's, of which a guest with a static address knows nothing.
	works := a.reliesOnAdoption() || a.hasAddress() && a.Lease != podnet.StateOpen
	for _, r := range adoption.Rejected {
		a.Problems = append(a.Problems, Problem{Reason: podevent.AddressNotAdopted, Message: r.Message, Advisory: works, origin: annotationEntry})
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

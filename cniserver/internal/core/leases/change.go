// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/netdev"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// describeLeaseChangeFor is like describeLeaseChange for the lease of an attachment. If OVN answers the guest, it compares only the
// options that the guest receives, because the node knows no others of a lease that came with a migration or that the
// controller had stored for the VM.
func describeLeaseChangeFor(a state.Attachment, old, now dhcp.Lease) (reason, message string) {
	if a.OVNAnswersGuest() {
		old = podapi.AsSentToGuestByOVN(old, a.MTU)
		now = podapi.AsSentToGuestByOVN(now, a.MTU)
	}
	return describeLeaseChange(a.Network, a.OVNAnswersGuest(), old, now)
}

// describeLeaseChange returns the reason and the message of the Event about a lease that replaces
// old. old is the zero Lease if there was none. Both are empty if neither the server nor
// any setting has changed. answered says that the lease is for a guest whose DHCP requests OVN answers.
func describeLeaseChange(network string, answered bool, old, now dhcp.Lease) (reason, message string) {
	if !old.Addr.IsValid() {
		old = now // the settings of the lost lease are not known
		old.Addr = netip.Prefix{}
	}
	reason = podevent.DHCPLeaseChanged
	if old.Addr.Addr() != now.Addr.Addr() {
		reason = podevent.DHCPAddressChanged
	}
	var different []string
	note := ""
	if answered {
		note = "; the guest learns of this when it next renews its lease"
	}
	before := leaseFields(old)
	for i, p := range leaseFields(now) {
		if slices.Equal(before[i].values, p.values) {
			continue
		}
		different = append(different, podapi.FormatField(p.name, p.values))
		if p.resolver && !answered {
			note = "; DNS of a running pod can't be changed"
		}
	}
	switch {
	case len(different) > 0:
		return reason, fmt.Sprintf("lease on network %s, from DHCP server %s, now has %s%s", network, now.Server, strings.Join(different, ", "), note)
	case old.Server != now.Server:
		return reason, fmt.Sprintf("lease on network %s is now from DHCP server %s, no longer from %s", network, now.Server, old.Server)
	}
	return "", ""
}

// leaseField is one setting of a lease, as text for people.
type leaseField struct {
	name     string
	values   []string
	resolver bool
}

// leaseFields returns the settings of a lease: for every lease the same fields in the same order.
func leaseFields(l dhcp.Lease) []leaseField {
	return []leaseField{
		{name: "address", values: nonZeroTexts(l.Addr.Addr())},
		{name: "mask", values: []string{net.IP(netdev.IPNet(l.Addr).Mask).String()}},
		{name: "gateway", values: nonZeroTexts(l.Gateway)},
		{name: "routes", values: podnet.Texts(l.Routes)},
		{name: "MTU", values: nonZeroTexts(l.MTU)},
		{name: "DNS servers", values: nonZeroTexts(l.DNS...), resolver: true},
		{name: "DNS domain", values: nonZeroTexts(l.Domain), resolver: true},
		{name: "DNS search list", values: nonZeroTexts(l.Search...), resolver: true},
	}
}

// nonZeroTexts returns the values that are not zero, as text.
func nonZeroTexts[T comparable](values ...T) []string {
	var zero T
	var out []string
	for _, v := range values {
		if v != zero {
			out = append(out, fmt.Sprint(v))
		}
	}
	return out
}

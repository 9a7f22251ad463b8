// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leaserules

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"

// HasLostLease reports whether an entry has had an IPv4 lease that has ended against its client's will, and has got no other. A
// guest's next DISCOVER opens its port, but doesn't end that.
func HasLostLease(e podnet.Entry) bool {
	d := e.DHCP
	hasStartedOver := d.State == podnet.StateOpen && d.Renewal.Lapsed.IsValid() && !d.Renewal.Doubted && !e.Leased().IsValid()
	return hasStartedOver || d.State == podnet.StateLost && !d.NeverLeased
}

// HiddenLeaseAdvice names the server setting with which an ADD finds the lease of any guest.
const HiddenLeaseAdvice = `ISC dhcpd finds a guest's earlier lease by MAC address only if "ignore-client-uids true;" was set when the guest last got or renewed it`

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package learning

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/leaseend"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestLearnedAddressHasUnknownEnd checks that what is left of the ADD's lease doesn't describe a lease without end.
func TestLearnedAddressHasUnknownEnd(t *testing.T) {
	e := podnet.Entry{DHCP: podnet.DHCPStatus{
		State: podnet.StateOpen, Server: netip.MustParseAddr("192.0.2.1"), Expires: time.Unix(1e9, 0), Renewal: podnet.GuestRenewal{Identity: "ff"},
	}}
	BindingDecision{Accept: netip.MustParsePrefix("192.0.2.77/24")}.Edit(&e)
	if got := leaseend.Of(e, true).Kind; got != leaseend.Unknown {
		t.Errorf("the end is %q, want %q", got, leaseend.Unknown)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/growth"
)

// TestCostOfRequest has as many ranges as virtual IPs, which a grant either has or would have to add.
func TestCostOfRequest(t *testing.T) {
	for name, isGranted := range map[string]bool{"granted": true, "proposed": false} {
		t.Run(name, func(t *testing.T) {
			growth.AssertLinear(t, 200, func(n int) func() {
				var list List
				request := &podnet.Static{}
				for i := range byte(n) {
					a := netip.AddrFrom4([4]byte{10, 0, i, 1})
					list.Ranges = append(list.Ranges, Range{First: a, Last: a, Grant: podnet.Grant{Subnet: netip.MustParsePrefix("10.0.0.0/8")}, Namespaces: []string{"ns"}})
					if !isGranted {
						a = a.Next()
					}
					request.Virtual = append(request.Virtual, a)
				}
				return func() {
					_, err := list.Ranges.Grant("ns", request)
					proposal, _ := list.Propose("net", "ns", request)
					if (err == nil) != isGranted || (len(proposal.Addrs) == n) == isGranted {
						t.Errorf("the error is %v, and %d addresses are proposed", err, len(proposal.Addrs))
					}
				}
			})
		})
	}
}

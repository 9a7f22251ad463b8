// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestIPv6Only(t *testing.T) {
	addrs := []netip.Prefix{netip.MustParsePrefix("2001:db8::5/64")}
	for name, test := range map[string]struct {
		vm, state       string
		addrs           []netip.Prefix
		lease, security string
		problems        int
	}{
		"attaching":             {"", "", nil, LeasePending, SecurityDHCP, 0},
		"running":               {"", podnet.StateBound, addrs, podnet.StateBound, SecurityAddress, 0},
		"address has expired":   {"", podnet.StateBound, nil, podnet.StateLost, SecurityDHCP, 1},
		"guest without address": {"vm1", podnet.StateBound, nil, LeasePending, SecurityDHCP, 0},
		"guest":                 {"vm1", podnet.StateBound, addrs, podnet.StateBound, SecurityAddress, 0},
	} {
		p := pod("web", "default/lan", "")
		if test.vm != "" {
			p.Labels = map[string]string{"vm.kubevirt.io/name": test.vm}
		}
		e := podnet.Entry{MAC: []byte{2, 0, 0, 0, 0, 1}, Addrs: test.addrs, DHCP: podnet.DHCPStatus{State: test.state, IPv6: true, IPv6Only: true}}
		if a := newAttachment(assess.RecordOf(p, "default/lan", e)); !a.IPv6Only || a.Lease != test.lease || a.PortSecurity != test.security || len(a.Problems) != test.problems {
			t.Errorf("%s: %+v", name, a)
		}
	}
}

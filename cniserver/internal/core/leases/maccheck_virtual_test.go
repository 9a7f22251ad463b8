// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"net"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestRecheckOfVirtualMACs(t *testing.T) {
	granted, other := net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}, net.HardwareAddr{0, 0, 0x5e, 0, 1, 52}
	for name, c := range map[string]struct {
		addr      string
		mac       net.HardwareAddr
		mayRoute6 bool
		want      MACResult
	}{
		"the site's gateway":             {"192.0.2.1", granted, true, MACResult{UsedBy: "the gateway, 192.0.2.1", MAC: granted.String()}},
		"a gateway with another ID":      {"192.0.2.1", other, false, MACResult{}},
		"the members are the gateway":    {"192.0.2.30", granted, false, MACResult{}},
		"the site's IPv6 router":         {"fe80::1", granted, false, MACResult{UsedBy: "the gateway, fe80::1", MAC: granted.String()}},
		"the members may be that router": {"fe80::1", granted, true, MACResult{}},
	} {
		var a state.Attachment
		a.Router = c.mayRoute6
		a.Static = &podnet.Static{
			Virtual:   []netip.Addr{netip.MustParseAddr("192.0.2.30")},
			Appliance: &podnet.Appliance{All: true},
			Grant:     &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: podnet.Privileges{VirtualMACs: []string{granted.String()}}}},
		}
		hosts := []infrastructureHost{{role: roleGateway, addr: netip.MustParseAddr(c.addr), mac: c.mac}}
		got, err := (&MACChecker{}).hostWithMAC(t.Context(), a, hosts)
		if err != nil || got != c.want {
			t.Errorf("%s: got %+v with the error %v, want %+v", name, got, err, c.want)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestNamed checks which stations of a physical network are known from leases.
func TestNamed(t *testing.T) {
	addr := netip.MustParseAddr
	lease := cnitest.Lease("192.0.2.10") // gateway .1, DHCP server .2
	lease.DNS = []netip.Addr{addr("192.0.2.3"), addr("198.51.100.3"), addr("192.0.2.1")}
	lease.Routes = []dhcp.Route{
		{Dst: netip.MustParsePrefix("10.9.0.0/16"), Gateway: addr("192.0.2.4")},
		{Dst: netip.MustParsePrefix("10.8.0.0/16")}, // on the link
	}
	hosts := []string{"gateway 192.0.2.1", "DHCP server 192.0.2.2", "router 192.0.2.4", "DNS server 192.0.2.3"}
	relayed := dhcp.Lease{Addr: lease.Addr, Server: addr("198.51.100.2")}
	other := cnitest.Lease("192.0.2.11")
	other.DNS = []netip.Addr{addr("192.0.2.5")}
	many := dhcp.Lease{Addr: lease.Addr}
	for i := range byte(2 * maxHosts) {
		many.DNS = append(many.DNS, netip.AddrFrom4([4]byte{192, 0, 2, 100 + i}))
	}
	for name, test := range map[string]struct {
		leases []dhcp.Lease
		want   []string
	}{
		"no lease":                      {[]dhcp.Lease{{}}, nil},
		"each station on the subnet":    {[]dhcp.Lease{lease}, hosts},
		"a DHCP server behind a relay":  {[]dhcp.Lease{relayed}, nil},
		"another one of a second lease": {[]dhcp.Lease{lease, other}, append(slices.Clone(hosts), "DNS server 192.0.2.5")},
	} {
		var got []string
		for _, x := range hostsNamedIn(test.leases) {
			got = append(got, fmt.Sprint(x.role, " ", x.addr))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
	if n := len(hostsNamedIn([]dhcp.Lease{many})); n != maxHosts {
		t.Errorf("of a lease that names %d stations, %d are asked, want %d", len(many.DNS), n, maxHosts)
	}
}

// TestGuestIsNoRivalOfItself has a guest that has adopted the address of the network's DNS server.
func TestGuestIsNoRivalOfItself(t *testing.T) {
	const mac = "02:00:00:00:00:07"
	pod := cnitest.Launcher("dns", 0, `{"ns/lan":{"ip_addresses":["192.0.2.3/24"],"mac_address":"`+mac+`","ipam_mode":"dhcp","adoption":{"granted":[{"address":"192.0.2.3/24"}]}}}`)
	s := &MACChecker{pods: podapi.NewReader(cnitest.Pods{pod}, podnet.Annotation, "")}
	a := state.Attachment{UID: pod.UID, OnNetwork: state.OnNetwork{NADKey: "ns/lan", MAC: mac}}
	a.Namespace, a.Pod = pod.Namespace, pod.Name
	for addr, want := range map[string]string{"192.0.2.3": "", "192.0.2.4": "the DNS server, 192.0.2.4"} {
		got, err := s.hostWithMAC(t.Context(), a, []infrastructureHost{{role: "DNS server", addr: netip.MustParseAddr(addr), mac: a.HardwareAddr()}})
		if got.UsedBy != want || err != nil {
			t.Errorf("with a server at %s: %q, %v, want %q", addr, got.UsedBy, err, want)
		}
	}
}

func TestServerWithIPv4IsRechecked(t *testing.T) {
	var a state.Attachment
	a.Static = &podnet.Static{
		Appliance: &podnet.Appliance{All: true},
		Grant:     &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: podnet.Privileges{Roles: []podnet.ApplianceRole{podnet.RoleDHCPServer}}}},
	}
	if mayBeInfrastructure(a) {
		t.Error("the role DHCPServer exempts an attachment with IPv4 from the recheck")
	}
	a.Router = true
	if !mayBeInfrastructure(a) {
		t.Error("allowDHCPServer doesn't exempt an attachment from the recheck")
	}
}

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

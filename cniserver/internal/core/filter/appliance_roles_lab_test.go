// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package filter

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/disguise"
)

func withRoles(a state.Attachment, roles ...podnet.ApplianceRole) state.Attachment {
	grant := &podnet.ApplianceGrant{Privileges: podnet.Privileges{Roles: roles}}
	a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: grant}}
	return a
}

// TestRoleRules checks that each role lets its own messages pass unchanged, and no others, also beside further privileges.
func TestRoleRules(t *testing.T) {
	cnitest.EnterPod(t, 1500, 0)
	pod, outside := listenOn(t, "net1"), listenOn(t, "other")
	from, to := net.HardwareAddr{2, 0, 0, 0, 0, 1}, net.HardwareAddr{2, 0, 0, 0, 0, 2}
	v4 := disguise.Path{FromMAC: from, ToMAC: to, From: netip.MustParseAddr("192.0.2.1"), To: netip.MustParseAddr("192.0.2.2")}
	v6 := disguise.Path{FromMAC: from, ToMAC: to, From: netip.MustParseAddr("2001:db8::1"), To: netip.MustParseAddr("2001:db8::2")}
	virtual := v4
	virtual.FromMAC = net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}
	var b disguise.Builder
	relayed := func(names ...string) []disguise.Datagram {
		all := slices.Concat(b.FromRelay(v4), b.FromRelay(virtual), b.FromRelay(v6))
		return slices.DeleteFunc(all, func(d disguise.Datagram) bool { return !slices.Contains(names, d.Name) })
	}
	own := podnet.LinkLocal(from).AsSlice()
	advertisement := slices.Concat(to, from, []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 16, 58, 255}, own, own, []byte{routerAdvertisement}, make([]byte, 15))
	messages := map[podnet.ApplianceRole][]disguise.Datagram{
		podnet.RoleDHCPServer: slices.Concat(relayed("ACK to a relay agent", "RELAY-REPL"), b.Ordinary(v4, 68), b.Ordinary(v6, 546)),
		podnet.RoleDHCPRelay:  relayed("relayed REQUEST", "RELAY-FORW"),
		podnet.RoleIPv6Router: {{Name: "router advertisement", Frames: [][]byte{advertisement}}},
		"":                    slices.Concat(b.Ordinary(v4, 67), b.Ordinary(v6, 547)),
	}
	for _, role := range []podnet.ApplianceRole{podnet.RoleDHCPServer, podnet.RoleDHCPRelay, podnet.RoleIPv6Router, "OfNewerVersion"} {
		a := withRoles(state.Attachment{OnNetwork: state.OnNetwork{MAC: from.String()}}, role)
		a.IPv6 = &state.IPv6{}
		a.RouterKnown = true
		a.Static.Grant.Appliance.Stations = 1
		a.Static.Grant.Appliance.VirtualMACs = []string{virtual.FromMAC.String()}
		if err := replaceChain("net1", "net1", nftables.ChainHookEgress, leaseIndependentFilterRules(a)); err != nil {
			t.Fatal(err)
		}
		for needed, datagrams := range messages {
			for _, d := range datagrams {
				if got := getsThrough(t, pod, outside, d.Frames[0], b.Whole(v4, 9)[0].Frames[0]); got != (role == needed) {
					t.Errorf("with the role %s, %s passes: %t", role, d.Name, got)
				}
			}
		}
	}
}

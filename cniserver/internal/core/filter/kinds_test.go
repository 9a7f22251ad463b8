// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"encoding/hex"
	"fmt"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// testLeases has the leased address of each interface in kinds.
var testLeases = map[string]netip.Addr{"net1": netip.MustParseAddr("192.0.2.1"), "net2": netip.MustParseAddr("192.0.2.2")}

func podNIC(index int, changes ...func(*state.Attachment)) state.Attachment {
	a := state.Attachment{State: state.Live, Sequence: uint64(index), ContainerID: "sandbox", IfName: fmt.Sprint("net", index), HostIfName: fmt.Sprint("host", index)}
	a.Network = "lan"
	a.NADKey = podnet.NADKey("default/lan", index-1)
	a.MAC = fmt.Sprint("02:00:00:00:00:0", index)
	a.RouterKnown = true
	for _, change := range changes {
		change(&a)
	}
	return a
}

func ofGuest(a *state.Attachment) { a.VM = "vm1" }

func withIPv6(a *state.Attachment) { a.IPv6 = &state.IPv6{} }

func untracked(a *state.Attachment) {
	a.Audit = state.AuditActive
	a.Untracked = true
}

func answeredByOVN(a *state.Attachment) {
	a.Answered = true
	a.AddEndedLease(netip.MustParseAddr("192.0.2.99"))
}

func withPrivileges(p podnet.Privileges) func(*state.Attachment) {
	return func(a *state.Attachment) {
		a.Static = &podnet.Static{Appliance: &podnet.Appliance{All: true}, Grant: &podnet.Grant{Appliance: &podnet.ApplianceGrant{Privileges: p}}}
	}
}

// kinds has an attachment of each kind whose rules differ, followed by its siblings.
var kinds = map[string][]state.Attachment{
	"pod":      {podNIC(1)},
	"pod-ipv6": {podNIC(1, withIPv6)},
	"pod-own-lease": {podNIC(1, withIPv6, func(a *state.Attachment) {
		a.OnlyNodeSendsDHCP, a.ClientID = true, hex.EncodeToString([]byte("\x00an-identifier-from-the-network"))
	})},
	"pod-layer2":      {podNIC(1, func(a *state.Attachment) { a.Topology = podnet.TopologyLayer2 })},
	"pod-siblings":    {podNIC(1), podNIC(2)},
	"pod-dhcp-server": {podNIC(1, withPrivileges(podnet.Privileges{Roles: []podnet.ApplianceRole{podnet.RoleDHCPServer}}))},
	"pod-router": {podNIC(1, withIPv6, withPrivileges(podnet.Privileges{
		RoutedPrefixes: []netip.Prefix{netip.MustParsePrefix("2001:db8:8::/48")}, VirtualMACs: []string{"00:00:5e:00:01:33"},
	}))},
	"guest": {podNIC(1, ofGuest)},
	"guest-watched": {podNIC(1, ofGuest, func(a *state.Attachment) {
		a.Watched = &state.GuestPort{}
		a.Watched.State.Lapsed = netip.MustParseAddr("192.0.2.99")
		a.Watched.State.Second.Addr = netip.MustParsePrefix("192.0.2.50/24")
	})},
	"guest-chooses":      {podNIC(1, ofGuest, func(a *state.Attachment) { a.Chooses = true })},
	"guest-ovn":          {podNIC(1, ofGuest, answeredByOVN)},
	"guest-ovn-adoption": {podNIC(1, ofGuest, answeredByOVN, func(a *state.Attachment) { a.Adoption = &podnet.Adoption{Open: true} })},
	"guest-audited":      {podNIC(1, ofGuest, func(a *state.Attachment) { a.Audit = state.AuditActive }), podNIC(2, ofGuest)},
	"guest-untracked":    {podNIC(1, ofGuest, untracked), podNIC(2, ofGuest, untracked)},
	"guest-stations":     {podNIC(1, ofGuest, withPrivileges(podnet.Privileges{Stations: 2}))},
	"guest-passthrough":  {podNIC(1, ofGuest, func(a *state.Attachment) { a.Device = &state.Device{Passed: true} })},
	"guest-detour": {podNIC(1, ofGuest, func(a *state.Attachment) {
		a.Watched = &state.GuestPort{Detour: state.Detour{IfName: "net2", Subnet: netip.MustParsePrefix("192.0.2.0/24")}}
		a.Watched.State.Phase = podnet.StateBound
	}), podNIC(2, ofGuest)},
}

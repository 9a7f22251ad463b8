// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// withSecondNIC adds a second entry on the NAD ns/net to a pod. addresses are the elements of its ip_addresses.
func withSecondNIC(pod, mac, addresses string) string {
	entry := `{"mac_address":"` + mac + `","ip_addresses":[` + addresses + `],"ipam_mode":"dhcp","dhcp":{"state":"bound"}}`
	return strings.Replace(pod, `{"ns/net":`, `{"ns/net/1":`+entry+`,"ns/net":`, 1)
}

func TestSiblingsShareAddresses(t *testing.T) {
	const neighborMAC, firstMAC, secondMAC = "0a:00:00:00:00:01", "0a:00:00:00:00:02", "0a:00:00:00:00:03"
	neighbor, pod := entryPod("ns", 1, `"ip_addresses":["192.0.2.1/24"]`), entryPod("ns", 2, `"ip_addresses":["192.0.2.2/24"]`)
	startBench(t, func(b *bench) {
		for _, step := range []struct{ name, mac, addresses, shared string }{
			{"with a lease", secondMAC, `"192.0.2.3/24"`, " 192.0.2.3"},
			{"with another lease", secondMAC, `"192.0.2.4/24"`, " 192.0.2.4"},
			{"without a lease", secondMAC, "", ""},
			{"with another pod's address", secondMAC, `"192.0.2.1/24"`, ""},
			{"with a family that the network lacks", secondMAC, `"2001:db8::3/64"`, ""},
			{"with another pod's MAC address", neighborMAC, `"192.0.2.3/24"`, ""},
		} {
			b.m.set(b.t, withSecondNIC(pod, step.mac, step.addresses))
			own, port := firstMAC+" 192.0.2.2", b.port(step.name, "ns.net_ns_p2")
			if !slices.Equal(port.PortSecurity, []string{own + step.shared}) || !slices.Equal(port.Addresses, []string{own}) {
				b.t.Errorf("beside a NIC %s, the port has %q and the port security %q", step.name, port.Addresses, port.PortSecurity)
			}
		}
	}, fixture.NAD, neighbor, pod)
}

// TestOpenPortSharesAddresses checks that the guard lets a sibling's address pass, and that no ACL changes when the port closes.
func TestOpenPortSharesAddresses(t *testing.T) {
	vm := func(state string) string {
		return withSecondNIC(fixture.VM("p1", "0a:00:00:00:00:01", "192.0.2.1/24", state), "0a:00:00:00:00:02", `"192.0.2.2/24"`)
	}
	startBench(t, func(b *bench) {
		open := b.rules()
		if !strings.Contains(open, "(arp.spa == {192.0.2.2} || ip4.src == {192.0.2.2})") {
			b.t.Errorf("no ACL allows the sibling's address:\n%s", open)
		}
		b.m.set(b.t, vm(podnet.StateBound))
		if pinned := b.rules(); pinned != open {
			b.t.Errorf("the rules have changed from\n%s\nto\n%s", open, pinned)
		}
	}, fixture.NAD, vm(podnet.StateOpen))
}

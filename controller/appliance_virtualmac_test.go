// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	virtualMAC       = "00:00:5e:00:01:33"
	virtualMACGrants = testRanges + `
- {network: net, virtualMACs: ["` + virtualMAC + `"], namespaces: [ns]}`

	asksVirtualMAC = `"static":{"virtual_ips":["192.0.2.10"],"appliance":{"virtual_macs":["` + virtualMAC + `"]}}`
	// hasVirtualMAC is a member of another virtual IP than that of asksVirtualMAC.
	hasVirtualMAC = `"ip_addresses":[],"static":{"virtual_ips":["192.0.2.11"],"appliance":{"all":true},"grant":{"appliance":{"virtual_macs":["` + virtualMAC + `"]}}}`
)

// podWithOwnVirtualMAC returns the second pod, which asks for virtualMAC as its own MAC address.
func podWithOwnVirtualMAC(namespace, fields string) string {
	return strings.Replace(entryPod(namespace, 2, fields), "0a:00:00:00:00:02", virtualMAC, 1)
}

func TestVirtualMACRows(t *testing.T) {
	const routed = "\n- {network: net, routedPrefixes: [10.0.0.0/8], subnet: 192.0.2.0/24, namespaces: [ns]}"
	member := func(pod string) string {
		return strings.Replace(asAppliance(pod), `"static":{`, `"static":{"virtual_ips":["192.0.2.10"],`, 1)
	}
	for name, c := range map[string]struct{ grants, pod, address, own, virtual string }{
		"a plain pod":  {"", fixture.Pod("p1", mac1, "192.0.2.1/24"), " 192.0.2.1", "192.0.2.1 192.0.2.10", "192.0.2.1 192.0.2.10"},
		"a router":     {routed, fixture.Pod("p1", mac1, "192.0.2.1/24"), " 192.0.2.1", "192.0.2.1 192.0.2.10 10.0.0.0/8", "192.0.2.1 192.0.2.10 10.0.0.0/8"},
		"an open port": {"", fixture.VM("p1", mac1, "", podnet.StateOpen), "", "0.0.0.0/0 192.0.2.10", "192.0.2.10"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, virtualMACGrants+c.grants, func(b *bench) {
				b.wantAnswer("ns", "p1", "granted")
				port := b.port("after the grant", port1)
				want := []string{virtualMAC + " " + c.virtual, mac1 + " " + c.own, "VRRPv3 " + mac1 + " " + virtualMAC + " " + c.virtual}
				if diff := cmp.Diff(want, slices.Sorted(slices.Values(port.PortSecurity))); diff != "" {
					t.Errorf("port security (-want +got):\n%s", diff)
				}
				if !slices.Equal(slices.Sorted(slices.Values(port.Addresses)), []string{mac1 + c.address, "unknown"}) {
					t.Errorf("the port has the addresses %q", port.Addresses)
				}
			}, fixture.NAD, member(c.pod))
		})
	}
}

// TestVirtualMACNeedsVirtualIP covers a member whose virtual IP is another pod's. An element without IP addresses would
// allow all.
func TestVirtualMACNeedsVirtualIP(t *testing.T) {
	withRanges(t, virtualMACGrants, func(b *bench) {
		b.port("before", "ns.net_ns_p2")
		b.m.set(t, strings.Replace(entryPod("ns", 3, hasVirtualMAC), `"broadcast":true`, `"broadcast":true,"state":"lost"`, 1))
		port := b.port("after", "ns.net_ns_p3")
		if len(port.PortSecurity) != 1 || len(port.Addresses) != 1 {
			t.Errorf("the port has the addresses %q and the port security %q", port.Addresses, port.PortSecurity)
		}
	}, fixture.NAD, entryPod("ns", 2, `"ip_addresses":["192.0.2.11/24"]`))
}

func TestVirtualMACRequests(t *testing.T) {
	for name, c := range map[string]struct{ other, namespace, want string }{
		"another member has it":               {entryPod("ns", 2, hasVirtualMAC), "ns", "granted"},
		"another namespace's grant":           {entryPod("ns", 2, hasVirtualMAC), "peer", "namespace peer may not use " + virtualMAC},
		"its previous namespace still has it": {entryPod("peer", 2, hasVirtualMAC), "ns", virtualMAC + " is in use by pod peer/p2"},
		"a new pod wants it as its own":       {podWithOwnVirtualMAC("peer", `"ip_addresses":[]`), "ns", "granted"},
		"a running pod has it as its own": {
			strings.Replace(podWithOwnVirtualMAC("peer", `"ip_addresses":["192.0.2.2/24"]`), `"broadcast":true`, `"state":"bound"`, 1),
			"ns", virtualMAC + " is in use by pod peer/p2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, virtualMACGrants, func(b *bench) {
				synctest.Wait()
				b.m.set(t, entryPod(c.namespace, 1, `"ip_addresses":[],`+asksVirtualMAC))
				b.wantAnswer(c.namespace, "p1", c.want)
			}, fixture.NAD, c.other)
		})
	}
}

func TestVirtualMACIsNoOwnMAC(t *testing.T) {
	newcomer := podWithOwnVirtualMAC("ns", `"ip_addresses":[]`)
	t.Run("granted in the ranges", func(t *testing.T) {
		withRanges(t, virtualMACGrants, func(b *bench) {
			b.wantProblem("with the grant", podevent.MACAddressInUse)
			b.wantNetworkAnd("with the grant")
		}, fixture.NAD, newcomer)
	})
	t.Run("until the last member of a withdrawn grant ends", func(t *testing.T) {
		withRanges(t, testRanges, func(b *bench) {
			b.wantNetworkAnd("beside the member", port1)
			b.m.set(t, entryPod("ns", 1, `"ip_addresses":[]`))
			b.port("without the member", "ns.net_ns_p2")
		}, fixture.NAD, entryPod("ns", 1, hasVirtualMAC), newcomer)
	})
}

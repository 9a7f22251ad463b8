// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestSharedPool moves the addresses of a /26, and some of IPv6, between two guests, as a load balancer in them does.
func TestSharedPool(t *testing.T) {
	testenv.Declare(t, testenv.Long, testenv.Interconnect)
	t.Parallel()
	w := newKubeWorld(t, site.Options{Form: string(installation.InPlace), Lab: lab.Options{
		Nodes: 2, DNSMasqArgs: routerAdvertisementArgs,
		RangeFirst: netip.MustParseAddr("10.1.192.150"), RangeLast: netip.MustParseAddr("10.1.192.199"),
	}})
	w.enableIPv6(nil)
	w.keepOutsideNeighbors()
	w.applyGrant(`
apiVersion: ovn-dhcp-ipam.io/v1alpha1
kind: NetworkGrant
metadata: {name: pool}
spec:
  network: {networkAttachmentDefinition: default/lan}
  namespaces: [default]
  ranges:
  - {addresses: 10.1.192.10-10.1.192.128, subnet: 10.1.192.0/24, gateway: 10.1.192.1}
  - {addresses: "2001:db8:1::40/122", subnet: "2001:db8:1::/64"}`)
	halves := [][]netip.Prefix{{netip.MustParsePrefix("2001:db8:1::41/64")}, {netip.MustParsePrefix("2001:db8:1::7f/64")}}
	for n := range byte(64) {
		halves[n%2] = append(halves[n%2], w.hostPrefix(64+n))
	}
	clients := []string{physicalNetwork}
	var members []*clusterMember
	for node, own := range [][]string{{"10.1.192.10"}, nil} {
		m := w.importedMachine("default", fmt.Sprint("speaker", node))
		m.Annotations = map[string]string{}
		requestStaticAddresses(m.Annotations, own, []string{"10.1.192.64/26", "2001:db8:1::40/122"})
		v := w.startImported(m, node)
		v.useAddress(v.result[0])
		w.waitForPing(physicalNetwork, v.result[0].Addr().String())
		members = append(members, &clusterMember{importedVM: v, wire: w.openStation(v.guest.Netns, "eth0", v.mac, v.result[0].Addr())})
		client := w.startDualPod(fmt.Sprint("client", node), node, "lan")
		w.waitForPodIPv6(client, "2001:db8:1::/64")
		clients = append(clients, client.netns)
	}
	for round := range 2 {
		for _, m := range members {
			m.giveUp()
		}
		for i, m := range members {
			m.shared = halves[(i+round)%2]
			m.take()
			for _, addr := range m.shared {
				for _, client := range clients {
					w.waitForPing(client, addr.Addr().String())
				}
			}
		}
	}
	for _, m := range members {
		w.assertNoEvent(m.pod, podevent.AddressRefused)
		m.addAddress(w.hostPrefix(128))
	}
	w.must(w.checkNoPingReply(physicalNetwork, "10.1.192.128"))
	w.waitForReport(0, []string{"status", w.sourceFlag}, "+10.1.192.64-10.1.192.127")
	w.assertMatchesParsed()
}

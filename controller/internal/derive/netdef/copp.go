// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netdef

import "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"

// One thread of ovn-controller relays DHCP for all layer2 networks on its node. The same thread generates the routers'
// ICMP errors and ARP requests, so a flood of packets that need one would delay DHCP. The nodes can't limit these
// packets for each port as they limit DHCP (cniserver/internal/core/filter/ratelimit.go): they don't know which addresses the
// router has resolved, and the packets can also come from the site. So the router has a meter for each of the two kinds.
// Every node has its own instance of a meter.
//
// The router has no meter for DHCP itself, nor for the ARP packets that it learns from. All ports would share such a
// meter, so a single port could exhaust it.

// Limits of each meter, in packets.
const (
	routerPacketsPerSecond = 100
	routerPacketBurst      = 200
)

// protectControlPlane adds the rows that limit what a router sends to ovn-controller.
func protectControlPlane(rows *nbdb.Rows, router *nbdb.Router) {
	copp := nbdb.Copp{Name: router.Name, Meters: map[string]string{}}
	for _, kind := range []string{"arp-resolve", "icmp4-error"} {
		meter := router.Name + "_" + kind
		copp.Meters[kind] = meter
		rows.Meters = append(rows.Meters, nbdb.Meter{Name: meter, Unit: "pktps"})
		rows.MeterBands = append(rows.MeterBands, nbdb.MeterBand{
			Meter:       meter,
			Action:      "drop",
			Rate:        routerPacketsPerSecond,
			BurstSize:   routerPacketBurst,
			ExternalIDs: map[string]string{nbdb.OwnIDKey: meter},
		})
	}
	rows.Copps = append(rows.Copps, copp)
	router.Copp = nbdb.CoppUUID(copp.Name)
}

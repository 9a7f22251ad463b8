// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// portIndexes finds ports by their properties. It covers both the ports that pods want and those that exist in the
// database.
type portIndexes struct {
	byMAC, byIP  index[rowgroup.Key]
	byClient     index[rowgroup.Key] // by DHCP client identifier, unless it is the default one
	byRequest    index[rowgroup.Key] // by the static addresses that are requested, but not yet granted or rejected
	byVirtualMAC index[rowgroup.Key] // by the virtual MAC addresses that are granted
	byPod, byNAD index[rowgroup.Key]
	// attachedNADs holds the element "" for each NAD that has attached pods, in any zone. Pods whose annotation has a
	// backup copy of their port's row (see portRecord) don't count.
	attachedNADs index[string]
	// nadsByGateway maps the address of a gateway or DHCP server to the NADs whose entries name it.
	nadsByGateway index[string]
}

func newPortIndexes(d *graph) *portIndexes {
	return &portIndexes{
		byMAC:         facts.NewIndex[rowgroup.Key](d),
		byIP:          facts.NewIndex[rowgroup.Key](d),
		byClient:      facts.NewIndex[rowgroup.Key](d),
		byRequest:     facts.NewIndex[rowgroup.Key](d),
		byVirtualMAC:  facts.NewIndex[rowgroup.Key](d),
		byPod:         facts.NewIndex[rowgroup.Key](d),
		attachedNADs:  facts.NewIndex[string](d),
		nadsByGateway: facts.NewIndex[string](d),
		byNAD:         facts.NewIndex[rowgroup.Key](d),
	}
}

// indexByPodAndNAD adds a port under its pod and its NAD if n is 1, and removes it if n is -1.
func (x *portIndexes) indexByPodAndNAD(pod string, k rowgroup.Key, n int) {
	x.byPod.Add(pod, k, n)
	x.byNAD.Add(k.NAD(), k, n)
}

// indexEntry adds a port under the addresses and the client identifier in its annotation entry if n is 1, and removes it
// if n is -1.
func (x *portIndexes) indexEntry(e annotationEntry, n int) {
	x.byMAC.Add(e.mac, e.key, n)
	if e.ClientID != "" {
		x.byClient.Add(e.ClientID, e.key, n)
	}
	for _, a := range e.addrs {
		x.byIP.Add(a.Addr().String(), e.key, n)
	}
	for _, a := range e.pendingStaticAddrs() {
		x.byRequest.Add(a.String(), e.key, n)
	}
	for _, a := range e.grantedStaticAddrs() {
		x.byIP.Add(a.String(), e.key, n)
	}
	for _, mac := range e.static.Privileges().VirtualMACs {
		x.byVirtualMAC.Add(mac, e.key, n)
	}
	for _, a := range e.gateways {
		x.nadsByGateway.Add(a.String(), e.key.NAD(), n)
	}
	if e.Server.IsValid() {
		x.nadsByGateway.Add(e.Server.String(), e.key.NAD(), n)
	}
	for _, station := range e.stations {
		x.indexEntry(station, n)
	}
}

// indexRow adds a port under the names, addresses and client identifier of its existing row if n is 1, and removes it if
// n is -1.
func (x *portIndexes) indexRow(k rowgroup.Key, h rowSummary, n int) {
	x.indexByPodAndNAD(k.PodName(), k, n)
	h.indexClients(k, x.byMAC, x.byClient, n)
	for _, a := range h.allAddrs() {
		x.byIP.Add(a, k, n)
	}
}

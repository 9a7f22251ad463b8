// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"iter"
	"net/netip"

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
	byVirtualIP  index[rowgroup.Key] // by addrInNamespace of the virtual IPs that are granted
	byPod        index[rowgroup.Key] // without the ports that packed pods want
	byNAD        index[rowgroup.Key] // by nadInNamespace
	// namespacesByNAD maps a NAD to the namespaces that have ports on it.
	namespacesByNAD index[string]
	// attachedNADs holds the element "" for each NAD that has attached pods, in any zone. Pods whose annotation has a
	// backup copy of their port's row (see portRecord) don't count.
	attachedNADs index[string]
	// grantingNetworks holds, by NAD, the networks on which a port record of any zone has a port with grants.
	grantingNetworks index[string]
	// nadsByGateway and nadsByServer map the address of a gateway or DHCP server to the NADs whose entries name it.
	nadsByGateway index[string]
	nadsByServer  index[string]
}

func newPortIndexes(d *graph, zone string) *portIndexes {
	newAddressIndex := facts.NewIndex[rowgroup.Key, rowgroup.Key]
	if zone != "" && zone != noZone { // most addresses are in other zones, and nothing asks for them
		newAddressIndex = facts.NewCompactIndex[rowgroup.Key, rowgroup.Key]
	}
	return &portIndexes{
		byMAC:            newAddressIndex(d),
		byIP:             newAddressIndex(d),
		byClient:         newAddressIndex(d),
		byRequest:        facts.NewIndex[rowgroup.Key](d),
		byVirtualMAC:     facts.NewIndex[rowgroup.Key](d),
		byVirtualIP:      facts.NewIndex[rowgroup.Key](d),
		byPod:            facts.NewIndex[rowgroup.Key](d),
		grantingNetworks: facts.NewIndex[string](d),
		attachedNADs:     facts.NewIndex[string](d),
		nadsByServer:     facts.NewIndex[string](d),
		nadsByGateway:    facts.NewIndex[string](d),
		byNAD:            facts.NewIndex[rowgroup.Key](d),
		namespacesByNAD:  facts.NewIndex[string](d),
	}
}

// indexByPodAndNAD adds a port under its pod and its NAD if n is 1, and removes it if n is -1.
func (x *portIndexes) indexByPodAndNAD(pod string, k rowgroup.Key, n int) {
	x.byPod.Add(pod, k, n)
	x.indexByNAD(k, n)
}

// indexByNAD adds a port under its NAD if n is 1, and removes it if n is -1.
func (x *portIndexes) indexByNAD(k rowgroup.Key, n int) {
	nad, namespace := k.NAD(), k.Namespace()
	x.byNAD.Add(nadInNamespace(nad, namespace), k, n)
	x.namespacesByNAD.Add(nad, namespace, n)
}

// nadInNamespace returns the value under which byNAD has the ports of a namespace's pods on a NAD.
func nadInNamespace(nad, namespace string) string { return nad + "/" + namespace }

func addrInNamespace(a netip.Addr, namespace string) string { return a.String() + "/" + namespace }

// isOnlySharedIn reports whether all ports with an address are granted it as a virtual IP in one namespace. It reads none of
// their pods, so the members of a large range needn't compare each address with each other.
func (x *portIndexes) isOnlySharedIn(namespace string, a netip.Addr) bool {
	all, sharers := a.String(), addrInNamespace(a, namespace)
	x.byIP.DependOn(all)
	x.byVirtualIP.DependOn(sharers)
	return x.byIP.PeekLen(all) == x.byVirtualIP.PeekLen(sharers)
}

// onNAD returns the ports on a NAD, in all namespaces.
func (x *portIndexes) onNAD(nad string) iter.Seq[rowgroup.Key] {
	return func(yield func(rowgroup.Key) bool) {
		for namespace := range x.namespacesByNAD.Get(nad) {
			for k := range x.byNAD.Get(nadInNamespace(nad, namespace)) {
				if !yield(k) {
					return
				}
			}
		}
	}
}

// indexEntry adds a port under the addresses and the client identifier in its annotation entry if n is 1, and removes it
// if n is -1.
func (x *portIndexes) indexEntry(e annotationEntry, n int) {
	x.byMAC.Add(e.mac, e.key, n)
	if e.ClientID != "" {
		x.byClient.Add(e.ClientID, e.key, n)
	}
	for _, a := range e.clientAddresses() {
		switch {
		case isClaimed(a):
			x.byIP.Add(a.Addr().String(), e.key, n)
		case awaitsStaticGrant(a):
			x.byRequest.Add(a.Addr().String(), e.key, n)
		}
	}
	for _, a := range e.static.VirtualIPs() {
		x.byVirtualIP.Add(addrInNamespace(a, e.key.Namespace()), e.key, n)
	}
	for _, mac := range e.static.Privileges().VirtualMACs {
		x.byVirtualMAC.Add(mac, e.key, n)
	}
	for _, a := range e.gateways {
		x.nadsByGateway.Add(a.String(), e.key.NAD(), n)
	}
	if e.Server.IsValid() {
		x.nadsByServer.Add(e.Server.String(), e.key.NAD(), n)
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

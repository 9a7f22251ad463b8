// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"iter"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nodesubnet"
)

// PortIndexes finds ports by their properties. It covers both the ports that pods want and those that exist in the
// database.
type PortIndexes struct {
	ByMAC, ByIP  derivation.Index[rowgroup.Key]
	ByClient     derivation.Index[rowgroup.Key] // by DHCP client identifier, unless it is the default one
	ByPodClient  derivation.Index[rowgroup.Key] // like ByClient, but only by the entries of pods without a VM
	ByRequest    derivation.Index[rowgroup.Key] // by the static addresses that are requested, but not yet granted or rejected
	ByVirtualMAC derivation.Index[rowgroup.Key] // by the virtual MAC addresses that are granted
	ByAuditedMAC derivation.Index[rowgroup.Key] // by the further MAC addresses that nodes have seen in audit mode
	byVirtualIP  derivation.Index[rowgroup.Key] // by addrInNamespace of the virtual IPs that are granted
	ByPod        derivation.Index[rowgroup.Key] // without the ports that packed pods want
	ByNAD        derivation.Index[rowgroup.Key] // by NADInNamespace
	// namespacesByNAD maps a NAD to the namespaces that have ports on it.
	namespacesByNAD derivation.Index[string]
	// AttachedNADs holds the element "" for each NAD that has attached pods, in any zone. Pods whose annotation has a
	// backup copy of their port's row (see nbrows.PortRecord) don't count.
	AttachedNADs derivation.Index[string]
	// NodesByNAD holds the nodes whose pods have an entry for a NAD. It is empty without zones.
	NodesByNAD derivation.Index[string]
	// LeasesByNAD holds the subnets that the attached pods of a NAD use on each node, in any zone.
	LeasesByNAD derivation.Index[nodesubnet.Lease]
	// GrantingNetworks holds, by NAD, the networks on which a port record of any zone has a port with grants.
	GrantingNetworks derivation.Index[string]
	// NADsByGateway and NADsByServer map the address of a gateway or DHCP server to the NADs whose entries name it.
	NADsByGateway derivation.Index[string]
	NADsByServer  derivation.Index[string]
}

func newPortIndexes(d *derivation.Graph, zone string) *PortIndexes {
	newAddressIndex := facts.NewIndex[rowgroup.Key, rowgroup.Key]
	if zone != "" && zone != NoZone { // most addresses are in other zones, and nothing asks for them
		newAddressIndex = facts.NewCompactIndex[rowgroup.Key, rowgroup.Key]
	}
	return &PortIndexes{
		ByMAC:            newAddressIndex(d),
		ByIP:             newAddressIndex(d),
		ByClient:         newAddressIndex(d),
		ByPodClient:      facts.NewIndex[rowgroup.Key](d),
		ByRequest:        facts.NewIndex[rowgroup.Key](d),
		ByVirtualMAC:     facts.NewIndex[rowgroup.Key](d),
		ByAuditedMAC:     facts.NewIndex[rowgroup.Key](d),
		byVirtualIP:      facts.NewIndex[rowgroup.Key](d),
		ByPod:            facts.NewIndex[rowgroup.Key](d),
		GrantingNetworks: facts.NewIndex[string](d),
		NodesByNAD:       facts.NewIndex[string](d),
		LeasesByNAD:      facts.NewIndex[nodesubnet.Lease](d),
		AttachedNADs:     facts.NewIndex[string](d),
		NADsByServer:     facts.NewIndex[string](d),
		NADsByGateway:    facts.NewIndex[string](d),
		ByNAD:            facts.NewIndex[rowgroup.Key](d),
		namespacesByNAD:  facts.NewIndex[string](d),
	}
}

// IndexByPodAndNAD adds a port under its pod and its NAD if n is 1, and removes it if n is -1.
func (x *PortIndexes) IndexByPodAndNAD(pod string, k rowgroup.Key, n int) {
	x.ByPod.Add(pod, k, n)
	x.IndexByNAD(k, n)
}

// IndexByNAD adds a port under its NAD if n is 1, and removes it if n is -1.
func (x *PortIndexes) IndexByNAD(k rowgroup.Key, n int) {
	nad, namespace := k.NAD(), k.Namespace()
	x.ByNAD.Add(NADInNamespace(nad, namespace), k, n)
	x.namespacesByNAD.Add(nad, namespace, n)
}

// NADInNamespace returns the value under which ByNAD has the ports of a namespace's pods on a NAD.
func NADInNamespace(nad, namespace string) string { return nad + "/" + namespace }

func addrInNamespace(a netip.Addr, namespace string) string { return a.String() + "/" + namespace }

// IsOnlySharedIn reports whether all ports with an address are granted it as a virtual IP in one namespace. It reads none of
// their pods, so the members of a large range needn't compare each address with each other.
func (x *PortIndexes) IsOnlySharedIn(namespace string, a netip.Addr) bool {
	all, sharers := a.String(), addrInNamespace(a, namespace)
	x.ByIP.DependOn(all)
	x.byVirtualIP.DependOn(sharers)
	return x.ByIP.PeekLen(all) == x.byVirtualIP.PeekLen(sharers)
}

// HasPortsOnNAD reports whether OnNAD would return any port.
func (x *PortIndexes) HasPortsOnNAD(nad string) bool { return x.namespacesByNAD.Has(nad) }

// OnNAD returns the ports on a NAD, in all namespaces.
func (x *PortIndexes) OnNAD(nad string) iter.Seq[rowgroup.Key] {
	return func(yield func(rowgroup.Key) bool) {
		for namespace := range x.namespacesByNAD.Get(nad) {
			for k := range x.ByNAD.Get(NADInNamespace(nad, namespace)) {
				if !yield(k) {
					return
				}
			}
		}
	}
}

// indexEntry adds a port under the addresses and the client identifier in its annotation entry if n is 1, and removes it
// if n is -1.
func (x *PortIndexes) indexEntry(e Entry, n int) {
	x.ByMAC.Add(e.MAC, e.Key, n)
	if e.ClientID != "" {
		x.ByClient.Add(e.ClientID, e.Key, n)
	}
	if e.ClientID != "" && !e.IsVM {
		x.ByPodClient.Add(e.ClientID, e.Key, n)
	}
	for _, a := range e.ClientAddresses() {
		switch {
		case IsClaimed(a):
			x.ByIP.Add(a.Addr().String(), e.Key, n)
		case AwaitsStaticGrant(a):
			x.ByRequest.Add(a.Addr().String(), e.Key, n)
		}
	}
	for _, a := range e.Static.VirtualIPs() {
		x.byVirtualIP.Add(addrInNamespace(a, e.Key.Namespace()), e.Key, n)
	}
	for _, mac := range e.Static.Privileges().VirtualMACs {
		x.ByVirtualMAC.Add(mac, e.Key, n)
	}
	for _, mac := range e.Audit.MACs() {
		x.ByAuditedMAC.Add(mac, e.Key, n)
	}
	for _, a := range e.Gateways {
		x.NADsByGateway.Add(a.String(), e.Key.NAD(), n)
	}
	if e.Server.IsValid() {
		x.NADsByServer.Add(e.Server.String(), e.Key.NAD(), n)
	}
	for _, station := range e.Stations {
		x.indexEntry(station, n)
	}
}

// indexRow adds a port under the names, addresses and client identifier of its existing row if n is 1, and removes it if
// n is -1.
func (x *PortIndexes) indexRow(k rowgroup.Key, h nbrows.Summary, n int) {
	x.IndexByPodAndNAD(k.PodName(), k, n)
	h.IndexClients(k, x.ByMAC, x.ByClient, n)
	for _, a := range h.AllAddrs() {
		x.ByIP.Add(a, k, n)
	}
}

// NamespaceOnNetwork identifies the pods of one namespace on one network.
type NamespaceOnNetwork struct{ Network, Namespace string }

func (l NamespaceOnNetwork) String() string { return l.Namespace + "/" + l.Network }

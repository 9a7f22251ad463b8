// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package input

import (
	"fmt"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derivation"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
)

// NodeAddresses holds the MAC and IP addresses of the nodes of all zones. A node's claim outranks that of every port, even
// of one that had the address first. The rules for ports read it through netdef.Layout.
//
// A derivation that checks an address depends on that address in PortIndexes, as most do anyway. So the check takes no
// memory for each port, and a changed node makes only the ports due that want one of its addresses.
type NodeAddresses struct {
	ports *PortIndexes

	evidence   map[string]nodeaddr.Evidence                  // by node
	interfaces *derivation.Map[string, []nodeaddr.Interface] // by node
	mapped     *derivation.Map[string, sets.Set[string]]     // the published physical networks, by node
	byAddress  derivation.Index[string]                      // the nodes, by MAC or IP address
	subnets    derivation.Index[netip.Prefix]                // the nodes' subnets, by the VLAN that they are on for certain
}

func newNodeAddresses(d *derivation.Graph, ports *PortIndexes) *NodeAddresses {
	return &NodeAddresses{
		ports:      ports,
		evidence:   map[string]nodeaddr.Evidence{},
		interfaces: facts.NewMap[string, []nodeaddr.Interface](d, derivation.DeepEqual),
		mapped:     facts.NewMap[string, sets.Set[string]](d, derivation.DeepEqual),
		byAddress:  facts.NewCompactIndex[string](d),
		subnets:    facts.NewIndex[netip.Prefix](d),
	}
}

// Set stores what is known about a node's addresses. It returns an error if the evidence is new, and partly invalid.
func (na *NodeAddresses) Set(node string, evidence nodeaddr.Evidence) error {
	if na.evidence[node] == evidence {
		return nil
	}
	na.evidence[node] = evidence
	if evidence == (nodeaddr.Evidence{}) {
		delete(na.evidence, node)
	}
	mapped := evidence.PhysicalNetworks()
	na.mapped.Set(node, mapped, mapped != nil)
	old := na.interfaces.Peek(node)
	now, err := nodeaddr.Of(evidence)
	if na.interfaces.Set(node, now, len(now) > 0) {
		na.index(node, now, +1) // add before removing, so that an unchanged subnet doesn't appear to change
		na.index(node, old, -1)
	}
	return err
}

// index adds a node's interfaces to the indexes if n is 1, and removes them if n is -1.
func (na *NodeAddresses) index(node string, interfaces []nodeaddr.Interface, n int) {
	for _, i := range interfaces {
		if i.MAC != "" {
			na.byAddress.Add(i.MAC, node, n)
			na.ports.ByMAC.Changed(i.MAC)
		}
		for _, p := range i.IPs {
			na.byAddress.Add(p.Addr().String(), node, n)
			na.ports.ByIP.Changed(p.Addr().String())
			for _, physicalNetwork := range i.PhysicalNetworks {
				na.subnets.Add(nbrows.VLAN{PhysicalNetwork: physicalNetwork, ID: i.VLAN}.String(), p.Masked(), n)
			}
		}
	}
}

// NodeAddressError says that an address is that of a node.
type NodeAddressError struct{ node string }

func (e NodeAddressError) Error() string { return fmt.Sprintf("node %s has it", e.node) }

// CheckMAC returns an error if a node has a MAC address. The VLAN doesn't matter, because some switches have one table for
// all VLANs, and OVN-Kubernetes' flows take the frames for the node's address from all of them.
func (na *NodeAddresses) CheckMAC(mac string) error {
	na.ports.ByMAC.DependOn(mac)
	if na.byAddress.PeekLen(mac) == 0 {
		return nil
	}
	return NodeAddressError{slices.Min(slices.Collect(na.byAddress.Peek(mac)))}
}

// CheckIP returns an error if a node has an IP address on a VLAN, with at least the given certainty.
func (na *NodeAddresses) CheckIP(on nbrows.VLAN, a netip.Addr, least nodeaddr.Presence) error {
	text := a.String()
	na.ports.ByIP.DependOn(text)
	if na.byAddress.PeekLen(text) == 0 {
		return nil
	}
	for _, node := range slices.Sorted(na.byAddress.Peek(text)) {
		for _, i := range na.interfaces.Peek(node) {
			if i.Has(a) && i.PresenceOn(on.PhysicalNetwork, on.ID) >= least {
				return NodeAddressError{node}
			}
		}
	}
	return nil
}

// SubnetsOn returns the subnets in which nodes have addresses on a VLAN, sorted.
func (na *NodeAddresses) SubnetsOn(on nbrows.VLAN) []netip.Prefix {
	return slices.SortedFunc(na.subnets.Get(on.String()), netip.Prefix.Compare)
}

// PossibleIPv4On returns the IPv4 addresses that nodes may have on a VLAN.
func (na *NodeAddresses) PossibleIPv4On(on nbrows.VLAN) (addrs []netip.Addr) {
	for _, interfaces := range na.interfaces.All() {
		for _, i := range interfaces {
			for _, p := range i.IPs {
				if p.Addr().Is4() && i.PresenceOn(on.PhysicalNetwork, on.ID) >= nodeaddr.Possible {
					addrs = append(addrs, p.Addr())
				}
			}
		}
	}
	return addrs
}

// LacksPhysicalNetwork reports whether a node's daemon has published its interfaces, and none of them is on a physical network.
func (na *NodeAddresses) LacksPhysicalNetwork(node, physicalNetwork string) bool {
	mapped := na.mapped.Get(node)
	return mapped != nil && !mapped.Has(physicalNetwork)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/facts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
)

// nodeAddresses holds the MAC and IP addresses of the nodes of all zones. A node's claim outranks that of every port, even
// of one that had the address first. The rules for ports read it through topologyLayout.
//
// A derivation that checks an address depends on that address in portIndexes, as most do anyway. So the check takes no
// memory for each port, and a changed node makes only the ports due that want one of its addresses.
type nodeAddresses struct {
	ports *portIndexes

	evidence   map[string]nodeaddr.Evidence           // by node
	interfaces *factMap[string, []nodeaddr.Interface] // by node
	byAddress  index[string]                          // the nodes, by MAC or IP address
	subnets    index[netip.Prefix]                    // the nodes' subnets, by the VLAN that they are on for certain
}

func newNodeAddresses(d *graph, ports *portIndexes) *nodeAddresses {
	return &nodeAddresses{
		ports:      ports,
		evidence:   map[string]nodeaddr.Evidence{},
		interfaces: facts.NewMap[string, []nodeaddr.Interface](d, deepEqual),
		byAddress:  facts.NewCompactIndex[string](d),
		subnets:    facts.NewIndex[netip.Prefix](d),
	}
}

// set stores what is known about a node's addresses. It returns an error if the evidence is new, and partly invalid.
func (na *nodeAddresses) set(node string, evidence nodeaddr.Evidence) error {
	if na.evidence[node] == evidence {
		return nil
	}
	na.evidence[node] = evidence
	if evidence == (nodeaddr.Evidence{}) {
		delete(na.evidence, node)
	}
	old := na.interfaces.Peek(node)
	now, err := nodeaddr.Of(evidence)
	if na.interfaces.Set(node, now, len(now) > 0) {
		na.index(node, now, +1) // add before removing, so that an unchanged subnet doesn't appear to change
		na.index(node, old, -1)
	}
	return err
}

// index adds a node's interfaces to the indexes if n is 1, and removes them if n is -1.
func (na *nodeAddresses) index(node string, interfaces []nodeaddr.Interface, n int) {
	for _, i := range interfaces {
		if i.MAC != "" {
			na.byAddress.Add(i.MAC, node, n)
			na.ports.byMAC.Changed(i.MAC)
		}
		for _, p := range i.IPs {
			na.byAddress.Add(p.Addr().String(), node, n)
			na.ports.byIP.Changed(p.Addr().String())
			for _, physicalNetwork := range i.PhysicalNetworks {
				na.subnets.Add(vlan{physicalNetwork, i.VLAN}.String(), p.Masked(), n)
			}
		}
	}
}

// nodeAddressError says that an address is that of a node.
type nodeAddressError struct{ node string }

func (e nodeAddressError) Error() string { return fmt.Sprintf("node %s has it", e.node) }

// checkMAC returns an error if a node has a MAC address. The VLAN doesn't matter, because some switches have one table for
// all VLANs, and OVN-Kubernetes' flows take the frames for the node's address from all of them.
func (na *nodeAddresses) checkMAC(mac string) error {
	na.ports.byMAC.DependOn(mac)
	if na.byAddress.PeekLen(mac) == 0 {
		return nil
	}
	return nodeAddressError{slices.Min(slices.Collect(na.byAddress.Peek(mac)))}
}

// checkIP returns an error if a node has an IP address on a VLAN, with at least the given certainty.
func (na *nodeAddresses) checkIP(on vlan, a netip.Addr, least nodeaddr.Presence) error {
	text := a.String()
	na.ports.byIP.DependOn(text)
	if na.byAddress.PeekLen(text) == 0 {
		return nil
	}
	for _, node := range slices.Sorted(na.byAddress.Peek(text)) {
		for _, i := range na.interfaces.Peek(node) {
			if i.Has(a) && i.PresenceOn(on.physicalNetwork, on.id) >= least {
				return nodeAddressError{node}
			}
		}
	}
	return nil
}

// subnetsOn returns the subnets in which nodes have addresses on a VLAN, sorted.
func (na *nodeAddresses) subnetsOn(on vlan) []netip.Prefix {
	return slices.SortedFunc(na.subnets.Get(on.String()), netip.Prefix.Compare)
}

// possibleIPv4On returns the IPv4 addresses that nodes may have on a VLAN.
func (na *nodeAddresses) possibleIPv4On(on vlan) (addrs []netip.Addr) {
	for _, interfaces := range na.interfaces.All() {
		for _, i := range interfaces {
			for _, p := range i.IPs {
				if p.Addr().Is4() && i.PresenceOn(on.physicalNetwork, on.id) >= nodeaddr.Possible {
					addrs = append(addrs, p.Addr())
				}
			}
		}
	}
	return addrs
}

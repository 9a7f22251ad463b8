// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

// AddressOwners knows who has an address. A remedy may grant only one that is known to be nobody's.
type AddressOwners struct {
	// OfNodes is apart from the rest, because it is long and the same for all ports.
	OfNodes, reserved []reservedPrefix
	// Holders is as in Node.
	Holders map[netip.Addr]string
	// IsCutOff says that the node doesn't reach the site, so that silence means nothing.
	IsCutOff bool
}

// reservedPrefix has addresses of the site's or the cluster's infrastructure.
type reservedPrefix struct {
	netip.Prefix
	owner string
}

const ClusterNetworkOwner = "the cluster network"

// HostPrefix returns the prefix that has only one address.
func HostPrefix(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, addr.BitLen()) }

// OwnersIn returns what the Nodes and the node's probes show.
func OwnersIn(e evidence.Evidence) (o AddressOwners) {
	if n := e.Node; n != nil {
		o.Holders = n.Holders
		o.IsCutOff = n.Site != nil && n.Site.Error != ""
	}
	for _, node := range e.ClusterNodes {
		interfaces, _ := nodeaddr.Of(nodeaddr.EvidenceIn(node)) // The valid parts still count.
		for _, i := range interfaces {
			for _, ip := range i.IPs {
				o.Reserve("node "+node.Name, HostPrefix(ip.Addr()))
			}
		}
		o.Reserve(ClusterNetworkOwner, podSubnetsOf(node)...)
	}
	o.OfNodes, o.reserved = o.reserved, nil
	return o
}

// OwnersAround is like OwnersIn, but adds what a port's node knows.
func OwnersAround(port evidence.DropPort, e evidence.Evidence) AddressOwners {
	o := OwnersIn(e)
	o.Reserve("the gateway", HostPrefix(port.Gateway))
	o.Reserve("the DHCP server", HostPrefix(port.Server))
	if port.Adoption != nil {
		for _, r := range port.Adoption.Ranges {
			o.Reserve("the gateway", HostPrefix(r.Gateway))
		}
	}
	for _, prefix := range port.Cluster.Prefixes {
		if !slices.ContainsFunc(port.Subnets, prefix.Overlaps) { // Such a route is for the whole site.
			o.Reserve(ClusterNetworkOwner, prefix)
		}
	}
	return o
}

// podSubnetsOf returns the subnets that Kubernetes or OVN-Kubernetes has given to a node's pods.
func podSubnetsOf(node *corev1.Node) []netip.Prefix {
	var subnets struct{ Default []netip.Prefix }
	_ = json.Unmarshal([]byte(node.Annotations["k8s.ovn.org/node-subnets"]), &subnets) // Other clusters lack it.
	for _, text := range node.Spec.PodCIDRs {
		if subnet, err := netip.ParsePrefix(text); err == nil {
			subnets.Default = append(subnets.Default, subnet)
		}
	}
	return subnets.Default
}

// Reserve keeps remedies from granting the addresses in some prefixes.
func (o *AddressOwners) Reserve(owner string, prefixes ...netip.Prefix) {
	for _, prefix := range prefixes {
		o.reserved = append(o.reserved, reservedPrefix{prefix, owner})
	}
}

// ReservedFor returns the part of the infrastructure that has an address in a prefix, or "".
func (o AddressOwners) ReservedFor(prefix netip.Prefix) string {
	for _, list := range [][]reservedPrefix{o.OfNodes, o.reserved} {
		if i := slices.IndexFunc(list, func(r reservedPrefix) bool { return r.Overlaps(prefix) }); i >= 0 {
			return list[i].owner
		}
	}
	return ""
}

// OwnerOf says in a clause who has an address. It returns "" if nobody is known to.
func (o AddressOwners) OwnerOf(addr netip.Addr) string {
	if owner := o.ReservedFor(HostPrefix(addr)); owner != "" {
		return fmt.Sprintf("%s belongs to %s", addr, owner)
	}
	if mac := o.Holders[addr]; mac != "" {
		return fmt.Sprintf("another host (%s) answers for %s", mac, addr)
	}
	return ""
}

// Free returns those of some addresses that are known to be nobody's.
func (o AddressOwners) Free(addrs []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool {
		_, wasAsked := o.Holders[addr]
		return !wasAsked || o.IsCutOff || o.OwnerOf(addr) != ""
	})
}

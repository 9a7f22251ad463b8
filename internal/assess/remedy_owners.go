// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/nodeaddr"
)

// addressOwners knows who has an address. A remedy may grant only one that is known to be nobody's.
type addressOwners struct {
	// ofNodes is apart from the rest, because it is long and the same for all ports.
	ofNodes, reserved []reservedPrefix
	// holders is as in Node.
	holders map[netip.Addr]string
	// isCutOff says that the node doesn't reach the site, so that silence means nothing.
	isCutOff bool
}

// reservedPrefix has addresses of the site's or the cluster's infrastructure.
type reservedPrefix struct {
	netip.Prefix
	owner string
}

const clusterNetworkOwner = "the cluster network"

func hostPrefix(addr netip.Addr) netip.Prefix { return netip.PrefixFrom(addr, addr.BitLen()) }

// ownersIn returns what the Nodes and the node's probes show.
func ownersIn(e Evidence) (o addressOwners) {
	if n := e.Node; n != nil {
		o.holders = n.Holders
		o.isCutOff = n.Site != nil && n.Site.Error != ""
	}
	for _, node := range e.ClusterNodes {
		interfaces, _ := nodeaddr.Of(nodeaddr.EvidenceIn(node)) // The valid parts still count.
		for _, i := range interfaces {
			for _, ip := range i.IPs {
				o.reserve("node "+node.Name, hostPrefix(ip.Addr()))
			}
		}
		o.reserve(clusterNetworkOwner, podSubnetsOf(node)...)
	}
	o.ofNodes, o.reserved = o.reserved, nil
	return o
}

// ownersAround is like ownersIn, but adds what a port's node knows.
func ownersAround(port DropPort, e Evidence) addressOwners {
	o := ownersIn(e)
	o.reserve("the gateway", hostPrefix(port.Gateway))
	o.reserve("the DHCP server", hostPrefix(port.Server))
	if port.Adoption != nil {
		for _, r := range port.Adoption.Ranges {
			o.reserve("the gateway", hostPrefix(r.Gateway))
		}
	}
	for _, prefix := range port.Cluster.Prefixes {
		if !slices.ContainsFunc(port.Subnets, prefix.Overlaps) { // Such a route is for the whole site.
			o.reserve(clusterNetworkOwner, prefix)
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

func (o *addressOwners) reserve(owner string, prefixes ...netip.Prefix) {
	for _, prefix := range prefixes {
		o.reserved = append(o.reserved, reservedPrefix{prefix, owner})
	}
}

// reservedFor returns the part of the infrastructure that has an address in a prefix, or "".
func (o addressOwners) reservedFor(prefix netip.Prefix) string {
	for _, list := range [][]reservedPrefix{o.ofNodes, o.reserved} {
		if i := slices.IndexFunc(list, func(r reservedPrefix) bool { return r.Overlaps(prefix) }); i >= 0 {
			return list[i].owner
		}
	}
	return ""
}

// ownerOf says in a clause who has an address. It returns "" if nobody is known to.
func (o addressOwners) ownerOf(addr netip.Addr) string {
	if owner := o.reservedFor(hostPrefix(addr)); owner != "" {
		return fmt.Sprintf("%s belongs to %s", addr, owner)
	}
	if mac := o.holders[addr]; mac != "" {
		return fmt.Sprintf("another host (%s) answers for %s", mac, addr)
	}
	return ""
}

// free returns those of some addresses that are known to be nobody's.
func (o addressOwners) free(addrs []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool {
		_, wasAsked := o.holders[addr]
		return !wasAsked || o.isCutOff || o.ownerOf(addr) != ""
	})
}

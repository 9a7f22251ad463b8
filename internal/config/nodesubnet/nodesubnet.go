// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package nodesubnet decides which subnet each node of a layer3 network has. The decision follows from the network's NADs and from
// its pods' leases alone, so all zones agree, and an item of ipam.relay.nodeSubnets that can't apply affects only its own node.
//
// A node keeps the subnet in which its pods have leases, which may only grow. Apart from that, the oldest NAD that names a node decides.
package nodesubnet

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entry"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// Field is the field of an entry in which the controller names the subnet of the pod's node. A node sees only the pod's own NAD,
// so the field is written only if that NAD lacks the subnet or has another.
const Field = entry.Extra[netip.Prefix](entry.NodeSubnet)

// In returns the Field of an entry in a pod's annotation, or the zero Prefix.
func In(annotation, nadKey string) netip.Prefix {
	if subnet := Field.Read(annotation)[nadKey]; subnet != nil {
		return *subnet
	}
	return netip.Prefix{}
}

// List is ipam.relay.nodeSubnets of one NAD.
type List struct {
	NAD string
	// Whole is the NAD's field subnets.
	Whole netip.Prefix
	// Items are sorted by node.
	Items []Item
}

// Item is what a List says about one node. Err says why that is invalid, and Subnet is then the zero Prefix.
type Item struct {
	Node   string
	Subnet netip.Prefix
	Err    error
}

// ListOf returns the list in a valid configuration. It is empty unless the topology is layer3.
func ListOf(nad string, conf *podnet.NetConf) List {
	if conf.Topology != podnet.TopologyLayer3 {
		return List{}
	}
	list := List{NAD: nad}
	list.Whole, _ = netip.ParsePrefix(strings.TrimSpace(conf.Subnets))
	for _, node := range slices.Sorted(maps.Keys(conf.DHCP.Relay.NodeSubnets)) {
		subnet, err := conf.NodeSubnet(node)
		list.Items = append(list.Items, Item{node, subnet, err})
	}
	return list
}

// SubnetOf returns the valid subnet that the list has for a node, or the zero Prefix.
func (l List) SubnetOf(node string) netip.Prefix {
	i, found := slices.BinarySearchFunc(l.Items, node, func(item Item, node string) int { return strings.Compare(item.Node, node) })
	if !found {
		return netip.Prefix{}
	}
	return l.Items[i].Subnet
}

// Decision is the result of Decide.
type Decision struct {
	Subnets map[string]netip.Prefix
	// Unlisted has the nodes that no NAD names, and that have their subnets only until the leases there have ended.
	Unlisted map[string]bool
	// Rejected has the items that don't apply.
	Rejected map[ItemName]Rejection
}

// ItemName names an Item among those of all NADs.
type ItemName struct{ NAD, Node string }

// Rejection has the reason and message of the problem of an item.
type Rejection struct{ Reason, Message string }

// Decide returns the subnets of a network's nodes. whole is its field subnets. The lists of older NADs come first.
func Decide(whole netip.Prefix, lists []List, leases []Lease) Decision {
	lists = slices.DeleteFunc(slices.Clone(lists), func(l List) bool { return l.Whole != whole })
	var taken allocation
	leased := reserveForLeases(&taken, whole, lists, leases)
	d := Decision{Subnets: maps.Clone(leased), Unlisted: map[string]bool{}, Rejected: map[ItemName]Rejection{}}
	for node := range leased {
		d.Unlisted[node] = true
	}
	deciders := map[string]string{} // NADs by node
	for _, list := range lists {
		for _, item := range list.Items {
			node := item.Node
			delete(d.Unlisted, node)
			why := ""
			switch {
			case item.Err != nil:
				d.Rejected[ItemName{list.NAD, node}] = Rejection{podevent.InvalidNetworkConfig, item.Err.Error()}
			case deciders[node] != "" && d.Subnets[node] == item.Subnet:
			case leased[node].IsValid() && !IsSameOrGrown(leased[node], item.Subnet):
				why = fmt.Sprintf("pods on that node have leases in %s, which can only grow until they are gone", leased[node])
			case deciders[node] != "":
				why = fmt.Sprintf("the older NetworkAttachmentDefinition %s gives that node %s", deciders[node], d.Subnets[node])
			default:
				if other, ok := taken.take(node, item.Subnet); !ok {
					why = fmt.Sprintf("node %s has %s", other.Node, other.Subnet)
					break
				}
				d.Subnets[node], deciders[node] = item.Subnet, list.NAD
			}
			if why != "" {
				message := fmt.Sprintf("ipam.relay.nodeSubnets[%s] can't be %s, because %s", node, item.Subnet, why)
				d.Rejected[ItemName{list.NAD, node}] = Rejection{podevent.ConflictingNetworkConfig, message}
			}
		}
	}
	return d
}

// NamedNodes returns the nodes that have a subnet or a rejected item, sorted.
func (d Decision) NamedNodes() []string {
	nodes := slices.Collect(maps.Keys(d.Subnets))
	for item := range d.Rejected {
		nodes = append(nodes, item.Node)
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// WhyNoNewPods says why a NAD's new pods can't start on a node. It returns "" if they can.
func (d Decision) WhyNoNewPods(nad, node string) string {
	if rejection, ok := d.Rejected[ItemName{nad, node}]; ok {
		return fmt.Sprintf("NetworkAttachmentDefinition %s accepts no new pods on node %s: %s", nad, node, rejection.Message)
	}
	if !d.Subnets[node].IsValid() || d.Unlisted[node] {
		return fmt.Sprintf("node %s has no subnet for new pods: add it to ipam.relay.nodeSubnets, or run the pod on another node", node)
	}
	return ""
}

// Problems returns the messages about each NAD's rejected items, by reason. Each names a few items and counts the rest.
func (d Decision) Problems() map[string]map[string]string {
	const shown = 3
	byNAD := map[string]map[string][]string{}
	for _, name := range slices.SortedFunc(maps.Keys(d.Rejected), func(a, b ItemName) int { return cmp.Compare(a.Node, b.Node) }) {
		if byNAD[name.NAD] == nil {
			byNAD[name.NAD] = map[string][]string{}
		}
		rejection := d.Rejected[name]
		byNAD[name.NAD][rejection.Reason] = append(byNAD[name.NAD][rejection.Reason], rejection.Message)
	}
	problems := map[string]map[string]string{}
	for nad, byReason := range byNAD {
		problems[nad] = map[string]string{}
		for reason, messages := range byReason {
			if more := len(messages) - shown; more > 0 {
				messages = append(messages[:shown], fmt.Sprintf("and %d more", more))
			}
			problems[nad][reason] = "its new pods can't start on some nodes: " + strings.Join(messages, "; ")
		}
	}
	return problems
}

// IsSameOrGrown reports whether a subnet still has all of its old addresses, and the same first one for its router.
func IsSameOrGrown(old, subnet netip.Prefix) bool {
	return subnet.Addr() == old.Addr() && subnet.Bits() <= old.Bits()
}

// allocation has subnets that don't overlap, sorted by address.
type allocation []Item

// take gives a node a subnet, in place of a smaller one that it has there. If another node has a part of it, take returns that node's.
func (a *allocation) take(node string, subnet netip.Prefix) (other Item, ok bool) {
	first, _ := slices.BinarySearchFunc(*a, subnet.Addr(), func(item Item, addr netip.Addr) int { return item.Subnet.Addr().Compare(addr) })
	if first > 0 && (*a)[first-1].Subnet.Overlaps(subnet) {
		first--
	}
	end := first
	for ; end < len(*a) && (*a)[end].Subnet.Overlaps(subnet); end++ {
		if (*a)[end].Node != node {
			return (*a)[end], false
		}
	}
	*a = slices.Replace(*a, first, end, Item{Node: node, Subnet: subnet})
	return Item{}, true
}

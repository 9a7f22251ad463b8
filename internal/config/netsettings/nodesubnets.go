// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netsettings

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Settings are compared with ==, so they hold the subnets of a layer3 network's nodes as one text.

func joinNodeSubnets(byNode map[string]string) string {
	var items []string
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		items = append(items, node+"="+strings.TrimSpace(byNode[node]))
	}
	return strings.Join(items, ",")
}

func splitNodeSubnets(text string) map[string]string {
	if text == "" {
		return nil
	}
	byNode := map[string]string{}
	for item := range strings.SplitSeq(text, ",") {
		node, subnet, _ := strings.Cut(item, "=")
		byNode[node] = subnet
	}
	return byNode
}

// SubnetsByNode returns the nodes of a layer3 network and their subnets, sorted by node.
func (s Settings) SubnetsByNode() iter.Seq2[string, netip.Prefix] {
	return func(yield func(string, netip.Prefix) bool) {
		for item := range strings.SplitSeq(s.NodeSubnets, ",") {
			node, text, _ := strings.Cut(item, "=")
			subnet, err := netip.ParsePrefix(text)
			if err == nil && !yield(node, subnet) {
				return
			}
		}
	}
}

// OnlyFor leaves out the subnets of all other nodes, so that a copy of the settings in a pod doesn't grow with the cluster.
func (s Settings) OnlyFor(node string) Settings {
	for other, subnet := range s.SubnetsByNode() {
		if other == node {
			s.NodeSubnets = node + "=" + subnet.String()
			break
		}
	}
	return s
}

// Merge reverses OnlyFor. It returns the first of the settings, with the subnets of the nodes that any of them has.
func Merge(all []Settings) Settings {
	if len(all) == 0 {
		return Settings{}
	}
	merged := all[0]
	byNode := map[string]string{}
	for _, s := range slices.Backward(all) {
		maps.Copy(byNode, splitNodeSubnets(s.NodeSubnets))
	}
	merged.NodeSubnets = joinNodeSubnets(byNode)
	return merged
}

func firstNodeSubnetDifference(here, there Settings) string {
	ours, theirs := splitNodeSubnets(here.NodeSubnets), splitNodeSubnets(there.NodeSubnets)
	for _, node := range slices.Concat(slices.Sorted(maps.Keys(ours)), slices.Sorted(maps.Keys(theirs))) {
		if ours[node] != theirs[node] {
			return fmt.Sprintf("ipam.relay.nodeSubnets[%s] is %q here and %q there", node, ours[node], theirs[node])
		}
	}
	return ""
}

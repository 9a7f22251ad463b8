// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package netsettings

import (
	"iter"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// The NADs of a layer3 network need not agree on the subnets of its nodes, so Of leaves those out. Stored settings have the ones that
// were in force. Settings are compared with ==, so they hold them as one text.

// WithNodeSubnets returns the settings to store for a network whose nodes have these subnets.
func (s Settings) WithNodeSubnets(byNode map[string]netip.Prefix) Settings {
	var items []string
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		items = append(items, node+"="+byNode[node].String())
	}
	s.NodeSubnets = strings.Join(items, ",")
	return s
}

// Shared returns the part of stored settings that can be compared with those of a NAD.
func (s Settings) Shared() Settings {
	s.NodeSubnets = ""
	return s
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

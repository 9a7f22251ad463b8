// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/plaintext"
)

// resources returns a line for each resource, with the nodes that offer it and those that don't.
func (s Screen) resources() (lines []string) {
	const most = 2
	for i, r := range s.Resources {
		label := "            "
		if i == 0 {
			label = "Offered:    "
		}
		if i == most && !s.Full {
			return append(lines, fmt.Sprintf("%sand %d more; --full lists all", label, len(s.Resources)-most))
		}
		line := fmt.Sprintf("%s%s by %s", label, r.Name, s.nodeNames(r.OfferedBy))
		for _, why := range slices.Sorted(maps.Keys(r.NotOfferedBy)) {
			line += fmt.Sprintf("; not by %s (%s)", s.nodeNames(r.NotOfferedBy[why]), why)
		}
		lines = append(lines, line)
	}
	return lines
}

// nodeNames names a few nodes, and only counts many.
func (s Screen) nodeNames(nodes []string) string {
	if len(nodes) == 0 || len(nodes) > 2 && !s.Full {
		return plaintext.Count(len(nodes), "node")
	}
	return plaintext.FirstFew(nodes, len(nodes))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthview

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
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
		working := sets.New(r.OfferedBy...).Delete(r.CannotStartOn...)
		line := fmt.Sprintf("%s%s by %s", label, r.Name, s.nodeNames(sets.List(working)))
		if len(r.CannotStartOn) > 0 {
			line += fmt.Sprintf("; still offered by %s, where pods can't start: cordon %s", s.nodeNames(r.CannotStartOn), itOrThem(r.CannotStartOn))
		}
		for _, why := range slices.Sorted(maps.Keys(r.NotOfferedBy)) {
			line += fmt.Sprintf("; not by %s (%s)", s.nodeNames(r.NotOfferedBy[why]), why)
		}
		lines = append(lines, line)
	}
	return lines
}

func itOrThem(nodes []string) string {
	if len(nodes) == 1 {
		return "it"
	}
	return "them"
}

// nodeNames names a few nodes, and only counts many.
func (s Screen) nodeNames(nodes []string) string {
	if len(nodes) == 0 || len(nodes) > 2 && !s.Full {
		return plaintext.Count(len(nodes), "node")
	}
	return plaintext.FirstFew(nodes, len(nodes))
}

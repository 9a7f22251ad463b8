// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"fmt"
	"slices"
	"strings"
)

// Dump describes an attachment's rules for a bug report: those that the daemon wants, and how many of them the kernel has.
// It repairs nothing.
func (f *Filters) Dump(key string) string {
	defer f.lock(key)()
	in := f.installedFor(key)
	if in == nil {
		return "This daemon has written no nftables rules for it.\n"
	}
	text := "Wanted nftables rules:\n" + textOf(rulesOf(in.port, in.links))
	text += "In the kernel:\n" + in.onNode.dump("node") + in.inPod.dump("pod")
	if err := f.Failure(key); err != nil {
		text += fmt.Sprintf("Some rules could not be written: %v\n", err)
	}
	return text
}

// dump has a line for each chain that the kernel has at this end, with the drops since its rules were last written.
func (e *end) dump(where string) string {
	names := e.chainNames()
	slices.Sort(names)
	have, err := e.readChains(names, unknownGeneration)
	if err != nil {
		return fmt.Sprintf("%s: the rules can't be read: %v\n", where, err)
	}
	var text strings.Builder
	for _, name := range names {
		rules := have.chains[name]
		if len(rules) == 0 {
			continue
		}
		fmt.Fprintf(&text, "%s: chain %s has %d rules", where, name, len(rules))
		for _, rule := range rules {
			if rule.frames > 0 {
				fmt.Fprintf(&text, ", %s %d", rule.reason, rule.frames)
			}
		}
		text.WriteString("\n")
	}
	return text.String()
}

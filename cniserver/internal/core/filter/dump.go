// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package filter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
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

// textOf prints a ruleset with one rule on each line. A field is "header[offset:length]" in bytes, and values are hexadecimal.
func textOf(r ruleset) string {
	var b strings.Builder
	firstWith := map[string]string{} // the first chain with a text
	for i, parts := range [][]part{r.onNode, r.inPod} {
		where := []string{"node", "pod"}[i]
		for _, p := range parts {
			for _, f := range p.forwards {
				fmt.Fprintf(&b, "%s: chain %s forwards to interface %d\n", where, f.chain, f.ifindex)
			}
			for _, c := range p.chains {
				if len(c.rules) == 0 {
					continue
				}
				text := textOfRules(c.rules)
				if first, ok := firstWith[text]; ok {
					text = "  like " + first + "\n"
				} else {
					firstWith[text] = c.name
				}
				fmt.Fprintf(&b, "%s: chain %s at %s of %s, priority %d\n%s", where, c.name, []string{"ingress", "egress"}[c.hook], c.device, c.priority, text)
			}
		}
	}
	return b.String()
}

func textOfRules(rules [][]expr.Any) string {
	var b strings.Builder
	for _, rule := range rules {
		for _, e := range rule {
			b.WriteString(textOfExpression(e))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func textOfExpression(e expr.Any) string {
	operators := []string{"==", "!=", "<", "<=", ">", ">="}
	switch e := e.(type) {
	case *expr.Payload:
		field := fmt.Sprintf("%s[%d:%d]", []string{"ether", "network", "transport"}[e.Base], e.Offset, e.Len)
		switch {
		case e.OperationType != expr.PayloadWrite:
			return "  " + field
		case e.CsumType != expr.CsumTypeNone:
			return " to " + field + " with checksum"
		}
		return " to " + field
	case *expr.Meta:
		return "  " + map[expr.MetaKey]string{expr.MetaKeyL4PROTO: "l4proto", expr.MetaKeyPROTOCOL: "protocol", expr.MetaKeyMARK: "mark"}[e.Key]
	case *expr.Exthdr:
		if e.Flags == unix.NFT_EXTHDR_F_PRESENT {
			return fmt.Sprintf("  has-extension%d", e.Type)
		}
		return fmt.Sprintf("  extension%d[%d:%d]", e.Type, e.Offset, e.Len)
	case *expr.Bitwise:
		return fmt.Sprintf(" & %x", e.Mask)
	case *expr.Cmp:
		return fmt.Sprintf(" %s %x", operators[e.Op], e.Data)
	case *expr.Range:
		return fmt.Sprintf(" %s %x-%x", operators[e.Op], e.FromData, e.ToData)
	case *expr.Lookup:
		return map[bool]string{false: " in @", true: " not in @"}[e.Invert] + e.SetName
	case *expr.Dynset:
		return fmt.Sprintf("  %s @%s", []string{"add to", "update in", "delete from"}[e.Operation], e.SetName)
	case *expr.Immediate:
		return fmt.Sprintf("  write %x", e.Data)
	case *expr.Dup:
		return " as the interface that gets a copy"
	case *expr.Limit:
		return fmt.Sprintf("  %s %d/s burst %d", map[bool]string{false: "up to", true: "over"}[e.Over], e.Rate, e.Burst)
	case dropCounter:
		return "  count " + string(e.reason)
	case *expr.Verdict:
		return "  " + map[expr.VerdictKind]string{expr.VerdictAccept: "accept", expr.VerdictDrop: "drop", expr.VerdictGoto: "goto "}[e.Kind] + e.Chain
	}
	return fmt.Sprintf("  %#v", e)
}

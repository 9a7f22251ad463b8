// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import (
	"regexp"
	"strings"
)

// command matches a command within a message. A part of one can do something else than the whole, so this package neither
// cuts nor wraps it. A message must end it with a double quote, a bracket or a punctuation mark.
var command = regexp.MustCompile(`\b(?:kubectl|virtctl|ovs-vsctl|ovn-trace --\S+)(?: (?:'[^']*'|\.|[^\s"'();]*[^\s"'();,.:]))+`)

// commandAround returns the bounds of the command that a cut at some byte would divide. Without one, both are that position.
func commandAround(text string, cut int) (start, end int) {
	from := max(0, cut-MaxLine) // No command of ours is longer, and a tenant's text can be huge.
	near := text[from:min(len(text), cut+MaxLine)]
	if !strings.Contains(near, "ctl ") && !strings.Contains(near, "ovn-trace ") { // The expression is slow.
		return cut, cut
	}
	for _, at := range command.FindAllStringIndex(near, -1) {
		if from+at[0] < cut && cut < from+at[1] {
			return from + at[0], from + at[1]
		}
	}
	return cut, cut
}

// words splits the result of Line at the spaces outside of commands.
func words(line string) []string {
	const glue = "\x00" // Line has escaped it.
	all := strings.Fields(command.ReplaceAllStringFunc(line, func(c string) string { return strings.ReplaceAll(c, " ", glue) }))
	for i, word := range all {
		all[i] = strings.ReplaceAll(word, glue, " ")
	}
	return all
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Wrap returns a prefix and a text as lines of at most width characters. Further lines are indented by the length of the
// prefix. The text is treated as by Line. A word or command that is too long stays whole.
func Wrap(prefix, text string, width int) string {
	indent := utf8.RuneCountInString(prefix)
	var b strings.Builder
	b.WriteString(prefix)
	column := indent
	for _, word := range words(Line(text)) {
		length := utf8.RuneCountInString(word)
		switch {
		case column == indent:
		case column+1+length > width:
			b.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String() + "\n"
}

// Count returns a number with a noun in the singular or plural.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// FirstFew lists at most limit items, and counts the rest.
func FirstFew(items []string, limit int) string {
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
}

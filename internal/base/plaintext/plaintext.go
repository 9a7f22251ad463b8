// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package plaintext keeps the text of tenants, guests and DHCP servers from controlling a reader's terminal, from
// forging lines, and from flooding the output.
//
// Code that makes a message need not care. The outputs call this package: the printers of the commands, the conversion
// to a CNI error, and the writers of Events and conditions. Only a name within a command needs more: see Argument.
package plaintext

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxLine is the most bytes that Line returns.
const MaxLine = 2000

// omission stands for the middle of a text that is too long.
const omission = "…"

// Line returns a text as one short line of printable characters. Line breaks and tabs become spaces. Other control
// characters, bidirectional overrides and invalid UTF-8 become escapes as in Go, such as \x1b. Applying Line to its
// own result changes nothing.
func Line(text string) string { return Shorten(Escape(text), MaxLine) }

// Escape is like Line, but doesn't shorten the text.
func Escape(text string) string {
	var b strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == '\n' || r == '\t':
			b.WriteByte(' ')
		case unicode.IsPrint(r) && (r != utf8.RuneError || size > 1):
			b.WriteString(text[:size])
		default:
			b.WriteString(strings.Trim(strconv.QuoteToASCII(text[:size]), `"`))
		}
		text = text[size:]
	}
	return b.String()
}

// Shorten returns a text with a length of at most limit bytes, which must be 3 or more. It leaves out the middle,
// because a message names its subject first and the reason last, with the offending value between them. A command
// stays whole, or is left out.
func Shorten(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	room := limit - len(omission)
	headEnd, _ := commandAround(text, room-room/2)
	_, tailStart := commandAround(text, len(text)-room/2)
	return strings.ToValidUTF8(text[:headEnd], "") + omission + strings.ToValidUTF8(text[tailStart:], "")
}

// command matches a command within a message. A part of one can do something else than the whole, so this package neither
// cuts nor wraps it. A message must end it with a double quote, a bracket or a punctuation mark. Package shellescape
// writes a single quote within a quoted word as '"'"'.
var command = regexp.MustCompile(`\b(?:kubectl|virtctl|ovs-vsctl|ovn-trace --\S+)(?: (?:'[^']*'(?:"'"'[^']*')*|\.|[^\s"'();]*[^\s"'();,.:]))+`)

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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package plaintext

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf16"
)

// maxString is the most bytes that a string in a document keeps. No valid name or address comes near it.
const maxString = 4096

var jsonString = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)

// JSON makes the output of encoding/json safe for a terminal. That package leaves DEL, the C1 controls and
// bidirectional overrides as they are, and JSON escapes them. A program reads the same values as before, except that
// strings of more than 4,096 bytes are shortened. One that holds a JSON object stays whole: it is a configuration or an
// annotation in a patch, which a program may apply.
func JSON(document []byte) []byte {
	return rewrite(document, func(out []byte, r rune) []byte {
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
		return out
	})
}

// FlowYAML is like JSON, but writes the escapes of YAML, which has no surrogate pairs.
func FlowYAML(document []byte) []byte {
	return rewrite(document, func(out []byte, r rune) []byte { return fmt.Appendf(out, `\U%08x`, r) })
}

// rewrite shortens the strings of a JSON document, and has escape append each of their unprintable characters.
func rewrite(document []byte, escape func(out []byte, r rune) []byte) []byte {
	return jsonString.ReplaceAllFunc(document, func(literal []byte) []byte {
		var out []byte
		for _, r := range string(shortenLiteral(literal)) {
			if unicode.IsPrint(r) {
				out = append(out, string(r)...)
			} else {
				out = escape(out, r)
			}
		}
		return out
	})
}

func shortenLiteral(literal []byte) []byte {
	var value string
	if len(literal) <= maxString || json.Unmarshal(literal, &value) != nil {
		return literal
	}
	if strings.HasPrefix(value, "{") && json.Valid([]byte(value)) {
		return literal
	}
	short, _ := json.Marshal(Shorten(value, maxString)) // a string can't fail to marshal
	return short
}

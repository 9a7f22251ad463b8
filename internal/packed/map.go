// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package packed

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"
	"unique"
)

// Map is a packed map of strings. Two Maps are == if their maps are equal.
//
// Each value is split at its quotation marks. A piece that has a digit is a variable, such as an address in a JSON text.
// The keys and the other pieces form the template, which similar maps share.
type Map struct {
	// template has a field for each key and one for its value, in which a placeholder stands for each variable.
	template unique.Handle[string]
	// variables has the variables in the order of their placeholders, each followed by a quotation mark.
	variables string
}

const (
	quote = `"`
	// placeholder has a digit, so no other piece in a template can look like it.
	placeholder = "0"
)

// NewMap packs a map.
func NewMap(m map[string]string) Map {
	if len(m) == 0 {
		return Map{}
	}
	template, variables := make([]byte, 0, 512), make([]byte, 0, 512)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		value := replacePieces(m[key], func(piece string) string {
			if !hasDigit(piece) {
				return piece
			}
			variables = append(append(variables, piece...), quote...)
			return placeholder
		})
		template = appendField(appendField(template, key), value)
	}
	return Map{unique.Make(string(template)), string(variables)}
}

// Unpack returns the map; nil if it is empty.
func (m Map) Unpack() map[string]string {
	if m == (Map{}) {
		return nil
	}
	out := map[string]string{}
	template, variables := m.template.Value(), m.variables
	for template != "" {
		var key, value string
		key, template = cutField(template)
		value, template = cutField(template)
		out[key] = replacePieces(value, func(piece string) string {
			if piece == placeholder {
				piece, variables, _ = strings.Cut(variables, quote)
			}
			return piece
		})
	}
	return out
}

// replacePieces returns a text in which replace has replaced each piece before, between and after the quotation marks.
func replacePieces(text string, replace func(piece string) string) string {
	if !strings.Contains(text, quote) {
		return replace(text)
	}
	out := make([]byte, 0, 512)
	for piece := range strings.SplitSeq(text, quote) {
		out = append(append(out, replace(piece)...), quote...)
	}
	return string(out[:len(out)-len(quote)])
}

func hasDigit(text string) bool {
	for _, c := range []byte(text) {
		if '0' <= c && c <= '9' {
			return true
		}
	}
	return false
}

// appendField appends the length of a text in four bytes, and then the text.
func appendField(to []byte, text string) []byte {
	return append(binary.BigEndian.AppendUint32(to, uint32(len(text))), text...)
}

// cutField returns the text of the first field, and the fields after it.
func cutField(fields string) (text, rest string) {
	end := 4 + binary.BigEndian.Uint32([]byte(fields[:4]))
	return fields[4:end], fields[end:]
}

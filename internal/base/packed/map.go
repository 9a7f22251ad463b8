// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package packed

import (
	"encoding/binary"
	"maps"
	"slices"
	"unique"
)

// Map is a packed map of strings. If two Maps are ==, their maps are equal.
type Map struct {
	// template has a field for each key and one for the template of its value. Similar maps share it.
	template  unique.Handle[string]
	variables string
}

// templateOfMap returns the template for a Map.
func (p *packer) templateOfMap(m map[string]string) unique.Handle[string] {
	template := make([]byte, 0, 1024)
	for _, key := range slices.Sorted(maps.Keys(m)) {
		template = appendField(template, key)
		template = appendField(template, p.templateOf(m[key]))
	}
	return unique.Make(string(template))
}

// Unpack returns the map; nil if it is empty.
func (m Map) Unpack() map[string]string {
	template := m.template.Value()
	if template == "" {
		return nil
	}
	out := map[string]string{}
	variables := splitVariables(m.variables)
	for template != "" {
		var key, value string
		key, template = cutField(template)
		value, template = cutField(template)
		out[key] = fillTemplate(value, variables)
	}
	return out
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"encoding/json"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/parse/jsonkeys"
)

// objectSchema describes an object of an entry in which fields that a newer version has written are preserved.
type objectSchema struct {
	// keys are the fields that this version knows.
	keys []string
	// nested maps a key to the schema of its value, if that is such an object too.
	nested map[string]objectSchema
}

var entrySchema = objectSchema{
	keys: jsonkeys.Of[wireEntry](),
	nested: map[string]objectSchema{
		"dhcp": {
			keys:   jsonkeys.Of[DHCPStatus](),
			nested: map[string]objectSchema{"answer": {keys: jsonkeys.Of[Answer]()}},
		},
		"migration": {keys: jsonkeys.Of[Migration]()},
		"nic":       {keys: jsonkeys.Of[NIC]()},
		"static":    {keys: jsonkeys.Of[Static]()},
		"adoption":  {keys: jsonkeys.Of[Adoption]()},
		"claims":    {keys: jsonkeys.Of[Claims]()},
		"admission": {keys: jsonkeys.Of[Admission]()},
	},
}

// keepUnknownFields returns object with the fields of its previous value that this version doesn't know, and with
// sorted keys. It does the same for the nested objects that object still has.
func (s objectSchema) keepUnknownFields(object, previous json.RawMessage) (json.RawMessage, error) {
	var fields, previousFields map[string]json.RawMessage
	if err := json.Unmarshal(object, &fields); err != nil {
		return nil, err
	}
	_ = json.Unmarshal(previous, &previousFields) // a value that is not an object has no fields to keep
	for key, schema := range s.nested {
		value, ok := fields[key]
		if !ok {
			continue
		}
		merged, err := schema.keepUnknownFields(value, previousFields[key])
		if err != nil {
			return nil, err
		}
		fields[key] = merged
	}
	for key, value := range previousFields {
		if !jsonkeys.Contains(s.keys, key) {
			fields[key] = value
		}
	}
	return json.Marshal(fields)
}

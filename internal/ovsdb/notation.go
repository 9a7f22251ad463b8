// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"fmt"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// parseValue turns a <value> (RFC 7047, 5.1) that encoding/json has read into libovsdb's types.
// libovsdb's Row.UnmarshalJSON panics at malformed values, and parses each nested one twice more.
func parseValue(value any) (any, error) {
	tagged, _ := value.([]any)
	if len(tagged) != 2 {
		return parseAtom(value)
	}
	elements, isList := tagged[1].([]any)
	switch {
	case isList && tagged[0] == "set":
		return parseSet(elements)
	case isList && tagged[0] == "map":
		return parseMap(elements)
	}
	return parseAtom(value)
}

func parseSet(elements []any) (libovsdb.OvsSet, error) {
	for i, element := range elements {
		atom, err := parseAtom(element)
		if err != nil {
			return libovsdb.OvsSet{}, err
		}
		elements[i] = atom
	}
	return libovsdb.OvsSet{GoSet: elements}, nil
}

func parseMap(pairs []any) (libovsdb.OvsMap, error) {
	parsed := libovsdb.OvsMap{GoMap: make(map[any]any, len(pairs))}
	for _, element := range pairs {
		pair, _ := element.([]any)
		if len(pair) != 2 {
			return parsed, fmt.Errorf("%v is not a pair", element)
		}
		atoms, err := parseSet(pair)
		if err != nil {
			return parsed, err
		}
		parsed.GoMap[atoms.GoSet[0]] = atoms.GoSet[1]
	}
	return parsed, nil
}

func parseAtom(value any) (any, error) {
	switch v := value.(type) {
	case string, float64, bool:
		return value, nil
	case []any:
		if len(v) != 2 || v[0] != "uuid" {
			break
		}
		if uuid, ok := v[1].(string); ok {
			return libovsdb.UUID{GoUUID: uuid}, nil
		}
	}
	return nil, fmt.Errorf("%v is not an atom", value)
}

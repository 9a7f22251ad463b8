// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nbdb

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// fakeValue is a value in a Fake. As in RFC 7047, a single value is a set of one element. A set has
// its elements as keys, a map has its pairs. Atoms are string, int, bool and fakeUUID.
type fakeValue map[any]any

type fakeUUID string

// parseFake reads a value as ovsdb-server does, from JSON (RFC 7047, 5.1).
func parseFake(value any) fakeValue {
	var parsed any
	if data, err := json.Marshal(value); err != nil {
		panic(err) // nobody could send this
	} else if err := json.Unmarshal(data, &parsed); err != nil {
		panic(err)
	}
	notation, _ := parsed.([]any)
	if len(notation) != 2 || notation[0] == "uuid" || notation[0] == "named-uuid" {
		return fakeValue{fakeAtom(parsed): nil}
	}
	v, elements := fakeValue{}, notation[1].([]any)
	for _, element := range elements {
		if pair, _ := element.([]any); notation[0] == "map" {
			v[fakeAtom(pair[0])] = fakeAtom(pair[1])
		} else {
			v[fakeAtom(element)] = nil
		}
	}
	if len(v) < len(elements) {
		v[nil] = nil // stands for duplicates, which ovsdb-server refuses; check refuses nil
	}
	return v
}

func fakeAtom(parsed any) any {
	switch a := parsed.(type) {
	case float64:
		return int(a)
	case []any:
		return fakeUUID(a[1].(string))
	}
	return parsed
}

// mutated returns the value after elements or pairs were inserted or deleted. An insert doesn't
// change a key that exists. A deletion names a pair by its key alone, or by key and value.
func (v fakeValue) mutated(mutator libovsdb.Mutator, by fakeValue) fakeValue {
	out := fakeValue{}
	maps.Copy(out, v)
	for k, value := range by {
		if _, there := out[k]; mutator == libovsdb.MutateOperationInsert && !there {
			out[k] = value
		} else if mutator == libovsdb.MutateOperationDelete && (value == nil || value == out[k]) {
			delete(out, k)
		}
	}
	return out
}

func (v fakeValue) includes(other fakeValue) bool {
	for k, value := range other {
		if have, ok := v[k]; !ok || have != value {
			return false
		}
	}
	return true
}

// check returns an error if the value doesn't fit the column's type.
func (v fakeValue) check(t *libovsdb.ColumnType) error {
	if n := len(v); n < t.Min() || t.Max() != libovsdb.Unlimited && n > t.Max() {
		return fmt.Errorf("%d values, allowed are %d to %d", n, t.Min(), t.Max())
	}
	for k, value := range v {
		if err := checkAtom(k, t.Key); err != nil {
			return err
		}
		if (value == nil) != (t.Value == nil) {
			return errors.New("a map where a set is needed, or a set where a map is needed")
		}
		if t.Value != nil {
			if err := checkAtom(value, t.Value); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkAtom(atom any, t *libovsdb.BaseType) error {
	var ok bool
	switch a := atom.(type) {
	case string:
		most, _ := t.MaxLength() // not MinLength: OVN has none, and libovsdb returns MaxLength for it
		ok = t.Type == libovsdb.TypeString && len(a) <= most && !strings.Contains(a, "\x00")
	case int:
		least, _ := t.MinInteger()
		most, _ := t.MaxInteger()
		ok = t.Type == libovsdb.TypeInteger && a >= least && a <= most
	case bool:
		ok = t.Type == libovsdb.TypeBoolean
	case fakeUUID:
		ok = t.Type == libovsdb.TypeUUID
	}
	if !ok || len(t.Enum) > 0 && !slices.Contains(t.Enum, atom) {
		return fmt.Errorf("%v is not allowed", atom)
	}
	return nil
}

// differ returns the elements or pairs that only one of the two values has, and the pairs of v with
// a new value.
func (v fakeValue) differ(was fakeValue) fakeValue {
	out := fakeValue{}
	maps.Copy(out, was)
	maps.DeleteFunc(out, func(k, _ any) bool { _, there := v[k]; return there })
	for k, value := range v {
		if old, there := was[k]; !there || old != value {
			out[k] = value
		}
	}
	return out
}

// notation returns the value as ovsdb-server writes it (RFC 7047, 5.1).
func (v fakeValue) notation() any {
	kind, elements := "set", []any{}
	for k, value := range v {
		if uuid, ok := k.(fakeUUID); ok {
			k = uuidAtom(string(uuid))
		}
		if value != nil {
			kind, k = "map", []any{k, value}
		}
		elements = append(elements, k)
	}
	if kind == "set" && len(elements) == 1 {
		return elements[0]
	}
	return []any{kind, elements}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Difference is the type of a field whose column is too large for a slice, which would be copied at
// each change. Such a field is a pointer, and all states of a row share it. Toggle is called with
// the elements that were added or removed.
type Difference interface{ Toggle(elements []string) }

// layout says which field of a struct has which column.
type layout struct {
	row      reflect.Type
	uuid     []int
	fields   map[string][]int // by column
	large    []string         // columns whose fields are a Difference
	ifExists []string         // columns that a server may lack
}

// layoutOf returns the layout of the struct that row points to. The tag "ovsdb" of a field names
// its column; what follows a comma is IfExists, or for others.
// There has to be a field for _uuid, a string.
func layoutOf(row any) layout {
	l := layout{row: reflect.TypeOf(row).Elem(), fields: map[string][]int{}}
	for _, f := range reflect.VisibleFields(l.row) {
		switch column, option, _ := strings.Cut(f.Tag.Get("ovsdb"), ","); column {
		case "":
		case "_uuid":
			l.uuid = f.Index
		default:
			l.fields[column] = f.Index
			if option == IfExists {
				l.ifExists = append(l.ifExists, column)
			}
			if f.Type.Implements(reflect.TypeFor[Difference]()) {
				l.large = append(l.large, column)
			}
		}
	}
	return l
}

// next returns a row after a change of columns, or a new row if before is nil. The old row stays as
// it is: a set or map that changes becomes a new slice or map.
func (l layout) next(before any, uuid string, columns map[string]any) (any, error) {
	row := reflect.New(l.row)
	field := func(column string) reflect.Value { return row.Elem().FieldByIndex(l.fields[column]) }
	if before != nil {
		row.Elem().Set(reflect.ValueOf(before).Elem())
	} else {
		row.Elem().FieldByIndex(l.uuid).SetString(uuid)
		for _, column := range l.large {
			field(column).Set(reflect.New(field(column).Type().Elem()))
		}
	}
	for column, difference := range columns {
		if l.fields[column] == nil {
			return nil, fmt.Errorf("column %s is not monitored", column)
		}
		if err := change(field(column).Addr().Interface(), difference); err != nil {
			return nil, fmt.Errorf("column %s: %w", column, err)
		}
	}
	return row.Interface(), nil
}

// change applies the difference that the server sends for a column (ovsdb-server(7), 4.1.14) to the field
// that the pointer leads to. For a column with at most one value, the difference is the new value.
func change(field, difference any) (err error) {
	switch f := field.(type) {
	case *string:
		*f, err = oneOrZero[string](difference)
	case *int:
		*f, err = oneOrZero[int](difference)
	case *bool:
		*f, err = oneOrZero[bool](difference)
	case **string:
		*f, err = atMostOne[string](difference)
	case **int:
		*f, err = atMostOne[int](difference)
	case **bool:
		*f, err = atMostOne[bool](difference)
	case *[]string:
		*f, err = changeSet(*f, difference)
	case *map[string]string:
		*f, err = changeMap(*f, difference)
	case *map[string]int:
		*f, err = changeMap(*f, difference)
	default:
		large, ok := reflect.ValueOf(field).Elem().Interface().(Difference)
		if !ok {
			return fmt.Errorf("no column can be read into a field of type %T", field)
		}
		var elements []string
		elements, err = set[string](difference)
		large.Toggle(elements)
	}
	return err
}

// oneOrZero reads the value of a column, or returns the zero value if an optional one has none.
func oneOrZero[T any](value any) (out T, err error) {
	if _, isSet := notation(value, "set"); !isSet {
		return atom[T](value) // as in most columns, and without garbage
	}
	one, err := atMostOne[T](value)
	if one != nil {
		out = *one
	}
	return out, err
}

func atMostOne[T any](value any) (*T, error) {
	elements, err := set[T](value)
	if len(elements) == 0 {
		return nil, err
	}
	return &elements[0], nil
}

// changeSet returns the elements that either the set or the difference has, but not both.
func changeSet(was []string, difference any) ([]string, error) {
	elements, err := set[string](difference)
	now := slices.DeleteFunc(slices.Clone(was), func(e string) bool { return slices.Contains(elements, e) })
	return append(now, slices.DeleteFunc(elements, func(e string) bool { return slices.Contains(was, e) })...), err
}

// changeMap returns a map after a difference. That has the new pairs, the removed ones with their
// old value, and the changed ones with their new value.
func changeMap[V comparable](was map[string]V, difference any) (map[string]V, error) {
	pairs, ok := notation(difference, "map")
	if !ok {
		return nil, fmt.Errorf("%v is not a map", difference)
	}
	now := make(map[string]V, len(was)+len(pairs))
	maps.Copy(now, was)
	for _, p := range pairs {
		pair, ok := p.([]any)
		if !ok || len(pair) != 2 {
			return nil, fmt.Errorf("%v is not a pair", p)
		}
		key, err := atom[string](pair[0])
		if err != nil {
			return nil, err
		}
		value, err := atom[V](pair[1])
		if err != nil {
			return nil, err
		}
		if before, ok := was[key]; ok && before == value {
			delete(now, key)
		} else {
			now[key] = value
		}
	}
	return now, nil
}

// set reads a <set> (RFC 7047, 5.1). A set of one element may be written as just the element.
func set[T any](value any) ([]T, error) {
	elements, ok := notation(value, "set")
	if !ok {
		elements = []any{value}
	}
	out := make([]T, len(elements))
	for i, e := range elements {
		var err error
		if out[i], err = atom[T](e); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// notation returns the contents of a <set> or <map>; ok is false if value is none.
func notation(value any, kind string) (inside []any, ok bool) {
	if v, _ := value.([]any); len(v) == 2 && v[0] == kind {
		inside, ok = v[1].([]any)
	}
	return inside, ok
}

// atom reads an <atom>. It returns a <uuid> as a string.
func atom[T any](value any) (T, error) {
	var out T
	switch v := value.(type) {
	case float64: // encoding/json makes every number a float64
		value = int(v)
	case []any:
		if len(v) == 2 && v[0] == "uuid" {
			value = v[1]
		}
	}
	out, ok := value.(T)
	if !ok {
		return out, fmt.Errorf("%v is not of type %T", value, out)
	}
	return out, nil
}

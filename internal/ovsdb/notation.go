// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ovsdb

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"hash/maphash"
	"strconv"

	libovsdb "github.com/ovn-org/libovsdb/ovsdb"
)

// parser reads OVSDB's notation (RFC 7047, 5.1) into libovsdb's types, token by token. libovsdb's own
// Row.UnmarshalJSON panics at malformed values, and parses each nested one twice more.
type parser struct {
	*jsontext.Decoder
	recent *recentStrings // may be nil
}

func newParser(text []byte, recent *recentStrings) parser {
	return parser{newMessageDecoder(bytes.NewBuffer(text)), recent}
}

// recentStrings lets rows share the strings that most of them have, such as the keys of external_ids.
type recentStrings struct {
	seed   maphash.Seed
	byHash [1024]string
}

func newRecentStrings() *recentStrings { return &recentStrings{seed: maphash.MakeSeed()} }

func (r *recentStrings) get(text []byte) string {
	if r == nil {
		return string(text)
	}
	slot := &r.byHash[maphash.Bytes(r.seed, text)%uint64(len(r.byHash))]
	if *slot != string(text) {
		*slot = string(text)
	}
	return *slot
}

// expect reads a token of one kind.
func (p parser) expect(kind jsontext.Kind) error {
	token, err := p.ReadToken()
	if err == nil && token.Kind() != kind {
		return fmt.Errorf("%v stands in place of %v", token.Kind(), kind)
	}
	return err
}

// object calls member with the name of each member of an object. member has to read the value.
func (p parser) object(member func(name string) error) error {
	if err := p.expect('{'); err != nil {
		return err
	}
	for p.PeekKind() != '}' {
		name, err := p.string()
		if err != nil {
			return err
		}
		if err := member(name); err != nil {
			return err
		}
	}
	return p.expect('}')
}

// array calls element to read each element of an array.
func (p parser) array(element func() error) error {
	if err := p.expect('['); err != nil {
		return err
	}
	for p.PeekKind() != ']' {
		if err := element(); err != nil {
			return err
		}
	}
	return p.expect(']')
}

func (p parser) string() (string, error) {
	quoted, err := p.ReadValue()
	if err != nil {
		return "", err
	}
	if quoted.Kind() != '"' {
		return "", fmt.Errorf("%.100s is not a string", quoted)
	}
	if !bytes.ContainsRune(quoted, '\\') {
		return p.recent.get(quoted[1 : len(quoted)-1]), nil
	}
	text, _ := jsontext.AppendUnquote(nil, quoted) // it only objects to invalid UTF-8, which it replaces
	return p.recent.get(text), nil
}

// raw reads a JSON value, and returns its part of the parser's text.
func (p parser) raw(text []byte) ([]byte, error) {
	value, err := p.ReadValue()
	end := int(p.InputOffset())
	return text[end-len(value) : end], err
}

// native reads a <value> as the type that a model has for a column.
func (p parser) native(column *libovsdb.ColumnSchema) (any, error) {
	if isStringMap(column) {
		return p.stringMap()
	}
	value, err := p.value()
	if err != nil {
		return nil, err
	}
	return libovsdb.OvsToNative(column, value)
}

func isStringMap(column *libovsdb.ColumnSchema) bool {
	return column.Type == libovsdb.TypeMap &&
		column.TypeObj.Key.Type == libovsdb.TypeString && column.TypeObj.Value.Type == libovsdb.TypeString
}

// stringMap reads a <map> of strings. These are most of a row, and libovsdb would copy them by reflection.
func (p parser) stringMap() (map[string]string, error) {
	tag, err := p.tag()
	if err != nil {
		return nil, err
	}
	if tag != "map" {
		return nil, fmt.Errorf("a %.100q is not a map", tag)
	}
	pairs, err := readPairs(p, parser.string)
	if err != nil {
		return nil, err
	}
	return pairs, p.expect(']')
}

// value reads a <value>.
func (p parser) value() (any, error) {
	if p.PeekKind() != '[' {
		return p.scalar()
	}
	tag, err := p.tag()
	if err != nil {
		return nil, err
	}
	var value any
	switch tag {
	case "set":
		value, err = p.set()
	case "map":
		value, err = p.pairs()
	default:
		value, err = p.uuid(tag)
	}
	if err != nil {
		return nil, err
	}
	return value, p.expect(']')
}

// atom reads an <atom>.
func (p parser) atom() (any, error) {
	if p.PeekKind() != '[' {
		return p.scalar()
	}
	tag, err := p.tag()
	if err != nil {
		return nil, err
	}
	uuid, err := p.uuid(tag)
	if err != nil {
		return nil, err
	}
	return uuid, p.expect(']')
}

// tag reads the beginning of an array whose first element says what the second is.
func (p parser) tag() (string, error) {
	if err := p.expect('['); err != nil {
		return "", err
	}
	return p.string()
}

func (p parser) scalar() (any, error) {
	if p.PeekKind() == '"' {
		return p.string()
	}
	text, err := p.ReadValue()
	if err != nil {
		return nil, err
	}
	switch text.Kind() {
	case 't', 'f':
		return text.Kind() == 't', nil
	case '0':
		return strconv.ParseFloat(string(text), 64)
	}
	return nil, fmt.Errorf("%.100s is not an atom", text)
}

func (p parser) uuid(tag string) (libovsdb.UUID, error) {
	if tag != "uuid" {
		return libovsdb.UUID{}, fmt.Errorf("a %.100q is not an atom", tag)
	}
	uuid, err := p.string()
	return libovsdb.UUID{GoUUID: uuid}, err
}

func (p parser) set() (libovsdb.OvsSet, error) {
	elements := []any{}
	err := p.array(func() error {
		element, err := p.atom()
		elements = append(elements, element)
		return err
	})
	return libovsdb.OvsSet{GoSet: elements}, err
}

func (p parser) pairs() (libovsdb.OvsMap, error) {
	pairs, err := readPairs(p, parser.atom)
	return libovsdb.OvsMap{GoMap: pairs}, err
}

// readPairs reads the pairs of a <map>. read reads a key or a value.
func readPairs[T comparable](p parser, read func(parser) (T, error)) (map[T]T, error) {
	pairs := map[T]T{}
	err := p.array(func() error {
		if err := p.expect('['); err != nil {
			return err
		}
		key, err := read(p)
		if err != nil {
			return err
		}
		if pairs[key], err = read(p); err != nil {
			return err
		}
		return p.expect(']')
	})
	return pairs, err
}

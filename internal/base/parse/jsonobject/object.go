// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonobject reads a JSON object as it is written: in order, and with duplicate keys.
//
// It accepts what encoding/json accepts, including invalid UTF-8, because Multus, OVN-Kubernetes and the CNI
// plugins read the same text with that package.
package jsonobject

import (
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// Object lists the members of a JSON object.
type Object []Member

// Member is one key of an object, and its value as it is written.
type Member struct {
	Key   string
	Value json.RawMessage
}

// Parse returns the members of an object. It returns nil if value is invalid JSON or not an object.
func Parse(value []byte) Object {
	decoder := jsontext.NewDecoder(bytes.NewReader(value), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	first, err := decoder.ReadToken()
	if err != nil || first.Kind() != '{' {
		return nil
	}
	object := Object{}
	for {
		token, err := decoder.ReadToken()
		if err != nil {
			return nil
		}
		if token.Kind() == '}' {
			break
		}
		key := token.String() // the next read invalidates the token
		value, err := decoder.ReadValue()
		if err != nil {
			return nil
		}
		object = append(object, Member{Key: key, Value: bytes.Clone(value)})
	}
	if _, err := decoder.ReadToken(); err != io.EOF {
		return nil
	}
	return object
}

// ParseList calls Parse for each element of an array. It returns nil if value is invalid JSON or not an array.
func ParseList(value []byte) []Object {
	var elements []json.RawMessage
	if json.Unmarshal(value, &elements) != nil {
		return nil
	}
	var objects []Object
	for _, element := range elements {
		objects = append(objects, Parse(element))
	}
	return objects
}

// Get returns the value of a key, or nil. Like encoding/json, it ignores case, and the last duplicate wins.
func (o Object) Get(key string) json.RawMessage {
	for _, m := range slices.Backward(o) {
		if strings.EqualFold(m.Key, key) {
			return m.Value
		}
	}
	return nil
}

// GetExact is like Get, but the case of the key must match.
func (o Object) GetExact(key string) json.RawMessage {
	for _, m := range slices.Backward(o) {
		if m.Key == key {
			return m.Value
		}
	}
	return nil
}

// With returns a copy of the object with one more member at its end, where it overrides any duplicate.
func (o Object) With(key string, value json.RawMessage) Object {
	return append(slices.Clip(o), Member{Key: key, Value: value})
}

// Encode returns the object as JSON, with the values exactly as they were written.
func (o Object) Encode() json.RawMessage {
	out := []byte{'{'}
	for i, m := range o {
		if i > 0 {
			out = append(out, ',')
		}
		out, _ = jsontext.AppendQuote(out, m.Key) // it replaces invalid UTF-8, and reports only that
		out = append(out, ':')
		out = append(out, m.Value...)
	}
	return append(out, '}')
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package jsonobject reads JSON into a tree that has each object as it is written: in order, and with duplicate keys.
//
// It accepts what encoding/json accepts, including invalid UTF-8, because Multus, OVN-Kubernetes and the CNI
// plugins read the same text with that package.
package jsonobject

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"io"
	"slices"
	"strings"
)

// Value is a JSON value and all values within it. The zero Value stands for none.
type Value struct {
	// Text is the value as it is written.
	Text json.RawMessage
	// Object is nil unless the value is an object.
	Object Object
	// Elements has the Object of each element if the value is an array.
	Elements []Object
}

// Object lists the members of a JSON object.
type Object []Member

// Member is one key of an object, and its value.
type Member struct {
	Key   string
	Value Value
}

// Parse reads a text in one pass. It returns the zero Value if that is invalid JSON. The result refers to text, so the caller
// must not change that afterwards.
func Parse(text []byte) Value {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	v, err := readValue(decoder, text)
	if err != nil {
		return Value{}
	}
	if _, err := decoder.ReadToken(); err != io.EOF {
		return Value{}
	}
	return v
}

// readValue reads the next value from a decoder of text. The decoder limits the depth of the recursion.
func readValue(decoder *jsontext.Decoder, text []byte) (v Value, err error) {
	kind := decoder.PeekKind()
	if kind != '{' && kind != '[' {
		literal, err := decoder.ReadValue()
		end := decoder.InputOffset()
		return Value{Text: text[end-int64(len(literal)) : end : end]}, err
	}
	if _, err := decoder.ReadToken(); err != nil {
		return Value{}, err
	}
	start := decoder.InputOffset() - 1
	if kind == '{' {
		v.Object, err = readMembers(decoder, text)
	} else {
		v.Elements, err = readElements(decoder, text)
	}
	end := decoder.InputOffset()
	v.Text = text[start:end:end]
	return v, err
}

// readMembers reads what follows an opening brace, including the closing one.
func readMembers(decoder *jsontext.Decoder, text []byte) (Object, error) {
	object := Object{}
	for {
		token, err := decoder.ReadToken()
		if err != nil || token.Kind() == '}' {
			return object, err
		}
		key := token.String() // the next read invalidates the token
		value, err := readValue(decoder, text)
		if err != nil {
			return nil, err
		}
		object = append(object, Member{Key: key, Value: value})
	}
}

// readElements reads what follows an opening bracket, including the closing one.
func readElements(decoder *jsontext.Decoder, text []byte) (elements []Object, err error) {
	for decoder.PeekKind() != ']' {
		element, err := readValue(decoder, text)
		if err != nil {
			return nil, err
		}
		elements = append(elements, element.Object)
	}
	_, err = decoder.ReadToken()
	return elements, err
}

// Get returns the value of a key, or the zero Value. Like encoding/json, it ignores case, and the last duplicate wins.
func (o Object) Get(key string) Value {
	for _, m := range slices.Backward(o) {
		if strings.EqualFold(m.Key, key) {
			return m.Value
		}
	}
	return Value{}
}

// GetExact is like Get, but the case of the key must match.
func (o Object) GetExact(key string) Value {
	for _, m := range slices.Backward(o) {
		if m.Key == key {
			return m.Value
		}
	}
	return Value{}
}

// With returns a copy of the object with one more member at its end, where it overrides any duplicate.
func (o Object) With(key string, value Value) Object {
	return append(slices.Clip(o), Member{Key: key, Value: value})
}

// AsValue returns the object as the value for a member of another.
func (o Object) AsValue() Value { return Value{Text: o.Encode(), Object: o} }

// Encode returns the object as JSON, with the values exactly as they were written.
func (o Object) Encode() json.RawMessage {
	out := []byte{'{'}
	for i, m := range o {
		if i > 0 {
			out = append(out, ',')
		}
		out, _ = jsontext.AppendQuote(out, m.Key) // it replaces invalid UTF-8, and reports only that
		out = append(out, ':')
		out = append(out, m.Value.Text...)
	}
	return append(out, '}')
}

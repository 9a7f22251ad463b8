// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package nadconfig

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
)

// object is a JSON object as it is written: in order, and with duplicate keys.
type object []member

type member struct {
	key   string
	value json.RawMessage
}

// objectOf returns nil if value is not an object.
func objectOf(value json.RawMessage) object {
	decoder := json.NewDecoder(bytes.NewReader(value))
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return nil
	}
	o := object{}
	for decoder.More() {
		var m member
		token, _ := decoder.Token()
		m.key, _ = token.(string)
		if decoder.Decode(&m.value) != nil {
			return nil
		}
		o = append(o, m)
	}
	return o
}

// objectsOf returns the elements of an array; nil if value is none.
func objectsOf(value json.RawMessage) []object {
	var elements []json.RawMessage
	_ = json.Unmarshal(value, &elements)
	var objects []object
	for _, element := range elements {
		objects = append(objects, objectOf(element))
	}
	return objects
}

// text returns "" if value is not a string.
func text(value json.RawMessage) string {
	var s string
	_ = json.Unmarshal(value, &s)
	return s
}

// get finds a key as encoding/json does, and so all CNI plugins: case doesn't count, and the last one wins.
func (o object) get(key string) json.RawMessage {
	for _, m := range slices.Backward(o) {
		if strings.EqualFold(m.key, key) {
			return m.value
		}
	}
	return nil
}

// with returns a copy in which a key has that value.
func (o object) with(key string, value json.RawMessage) object {
	return append(slices.Clip(o), member{key: key, value: value})
}

func (o object) encode() json.RawMessage {
	var members [][]byte
	for _, m := range o {
		key, _ := json.Marshal(m.key) // a string can't fail
		members = append(members, slices.Concat(key, []byte(":"), m.value))
	}
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}"))
}

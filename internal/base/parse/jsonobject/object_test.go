// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package jsonobject

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestObjectKeepsOrderAndDuplicates(t *testing.T) {
	o := Parse([]byte(` { "b": [ 1 ], "a": null, "B": 2 } `)).Object
	if got, want := string(o.With("c", Parse([]byte("3"))).Encode()), `{"b":[ 1 ],"a":null,"B":2,"c":3}`; got != want {
		t.Errorf("Encode() = %s, want %s", got, want)
	}
	if folded, exact := string(o.Get("b").Text), string(o.GetExact("b").Text); folded != "2" || exact != "[ 1 ]" {
		t.Errorf("Get() = %s and GetExact() = %s, want 2 and [ 1 ]", folded, exact)
	}
}

func TestDepthIsLimitedAsInEncodingJSON(t *testing.T) {
	for _, depth := range []int{10_000, 10_001} {
		text := []byte(strings.Repeat("[", depth) + strings.Repeat("]", depth))
		if got, want := Parse(text).Text != nil, json.Valid(text); got != want {
			t.Errorf("at depth %d, the text is accepted: %t, want %t", depth, got, want)
		}
	}
}

// FuzzParse checks that Parse accepts the same texts as encoding/json, and finds the same keys and values at every depth.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"", "null", "[]", "{}", "{} {}", "{}}", `{"a":1,}`, `{"a"}`, `{"a":1`, `{"a":1,"a":{"b":1,"b":2}}`,
		"{\"\xff\xe2\x82\":\"\xff\"}", `{"\ud800x\u0061":"\ud800"}`,
		"[1,]", "[}", `{"a":]`, "[[", ` [ 1 , { "a" : [ { "b" : { } } , null ] } , [ ] ] `,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want json.RawMessage
		_ = json.Unmarshal(text, &want) // it stays nil after an error
		checkValue(t, Parse(text), want)
	})
}

func checkValue(t *testing.T, got Value, want json.RawMessage) {
	var elements []json.RawMessage
	_ = json.Unmarshal(want, &elements) // it stays nil unless want is an array
	if !reflect.DeepEqual(got.Text, want) || len(got.Elements) != len(elements) {
		t.Fatalf("got %q with %d elements, want %q", got.Text, len(got.Elements), want)
	}
	checkObject(t, got.Object, want)
	for i, element := range elements {
		checkObject(t, got.Elements[i], element)
	}
}

func checkObject(t *testing.T, got Object, want json.RawMessage) {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(want, &members) // it stays nil unless want is an object
	if (got == nil) != (members == nil) || slices.ContainsFunc(got, func(m Member) bool { return members[m.Key] == nil }) {
		t.Fatalf("got the object %s (nil: %t) for %q", got.Encode(), got == nil, want)
	}
	for key, value := range members {
		checkValue(t, got.GetExact(key), value)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package jsonobject

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestObjectKeepsOrderAndDuplicates(t *testing.T) {
	o := Parse([]byte(` { "b": [ 1 ], "a": null, "B": 2 } `))
	if got, want := string(o.With("c", []byte("3")).Encode()), `{"b":[ 1 ],"a":null,"B":2,"c":3}`; got != want {
		t.Errorf("Encode() = %s, want %s", got, want)
	}
	if folded, exact := string(o.Get("b")), string(o.GetExact("b")); folded != "2" || exact != "[ 1 ]" {
		t.Errorf("Get() = %s and GetExact() = %s, want 2 and [ 1 ]", folded, exact)
	}
}

// FuzzParse checks that Parse accepts the same objects as encoding/json, and finds the same keys and values.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{
		"", "null", "[]", "{}", "{} {}", "{}}", `{"a":1,}`, `{"a"}`, `{"a":1`, `{"a":1,"a":{"b":1,"b":2}}`,
		"{\"\xff\xe2\x82\":\"\xff\"}", `{"\ud800x\u0061":"\ud800"}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var want, got map[string]json.RawMessage
		_ = json.Unmarshal(text, &want) // it stays nil after an error
		if o := Parse(text); o != nil {
			got = map[string]json.RawMessage{}
			for _, m := range o {
				got[m.Key] = m.Value
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("Parse(%q) = %q, want %q", text, got, want)
		}
	})
}

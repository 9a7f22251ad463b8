// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package entry

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// fill sets a value, and everything in it, to something that JSON doesn't omit.
func fill(t *testing.T, v reflect.Value) {
	for _, sample := range []any{netip.MustParseAddr("192.0.2.1"), netip.MustParsePrefix("192.0.2.1/24"), time.Unix(1, 0)} {
		if v.Type() == reflect.TypeOf(sample) {
			v.Set(reflect.ValueOf(sample))
			return
		}
	}
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(t, v.Elem())
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(t, v.Index(0))
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			fill(t, v.Field(i))
		}
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	default:
		t.Fatalf("can't fill a %s", v.Type())
	}
}

// Each JSON field of an entry must have a row, either its own or that of its object, and each row must have a field.
func TestFieldsAreComplete(t *testing.T) {
	var full podnet.Entry
	fill(t, reflect.ValueOf(&full).Elem())
	annotation, err := podnet.WithEntry("", "ns/net", full)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []Extra[bool]{PortRecord, PortLeases, PortProblems, PortUplink, NodeSubnet, VMLabels, NodeProblems, AuditGrant, AuditReport, SurveyRequest, SurveyRelay, SurveyReply, Reachability, DisabledObservers} {
		if annotation, err = name.Write(annotation, "ns/net", new(true)); err != nil {
			t.Fatal(err)
		}
	}
	var entries map[string]map[string]any
	if err := json.Unmarshal([]byte(annotation), &entries); err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, f := range Fields {
		if listed[f.Path] {
			t.Errorf("%s has two rows", f.Path)
		}
		listed[f.Path] = true
	}
	exists := map[string]bool{}
	for key, value := range entries["ns/net"] {
		exists[key] = true
		object, isObject := value.(map[string]any)
		if !isObject && !listed[key] {
			t.Errorf("field %s has no row in Fields", key)
		}
		for inner := range object {
			path := key + "." + inner
			exists[path] = true
			if !listed[key] && !listed[path] {
				t.Errorf("field %s has no row in Fields", path)
			}
		}
	}
	for path := range listed {
		if !exists[path] {
			t.Errorf("Fields lists %s, which no entry has", path)
		}
	}
}

func TestWriteExtra(t *testing.T) {
	const field = Extra[int](PortRecord)
	for name, test := range map[string]struct {
		before string
		value  *int
		want   string
	}{
		"set in an invalid entry": {`{"a":{"newer":[1]},"b":2}`, new(1), `{"a":{"newer":[1],"port_record":1},"b":2}`},
		"replace a broken value":  {`{"a":{"port_record":"x"}}`, new(1), `{"a":{"port_record":1}}`},
		"remove":                  {`{"a":{"port_record":1}}`, nil, `{"a":{}}`},
		"nothing to remove":       {`{ "a": {} }`, nil, `{ "a": {} }`},
		"no entry":                {`{"b":{}}`, new(1), `{"b":{}}`},
		"entry is no object":      {`{"a":null}`, new(1), `{"a":null}`},
		"no JSON":                 {`{`, new(1), `{`},
	} {
		if got, err := field.Write(test.before, "a", test.value); got != test.want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", name, got, err, test.want)
		}
	}
}

func TestReadExtra(t *testing.T) {
	const field = Extra[int](PortRecord)
	got := field.Read(`{"a":2,"b":{"port_record":"x"},"c":{"port_record":null},"d":{},"e":{"port_record":5}}`)
	if want := map[string]*int{"e": new(5)}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want only the value of e", got)
	}
	ordinary := `{"ns/net":{"mac_address":"0a:00:00:00:00:01","ip_addresses":["192.0.2.1/24"]}}`
	if n := testing.AllocsPerRun(10, func() { field.Read(ordinary) }); n != 0 {
		t.Errorf("%v allocations for an annotation without the field, want none", n)
	}
}

func TestEditKeepsExtraFields(t *testing.T) {
	const before = `{"a":{"mac_address":"0a:00:00:00:00:01","port_record":1}}`
	got, err := Edit("", before, "a", func(e *podnet.Entry) { e.Role = "primary" })
	if err != nil || !strings.Contains(got, `"port_record":1`) || !strings.Contains(got, `"role":"primary"`) {
		t.Errorf("got %s, %v, want the new role and the old record", got, err)
	}
	if got, err := Edit("", before, "b", func(*podnet.Entry) {}); got != before || err != nil {
		t.Errorf("an edit of a missing entry gives %s, %v, want no change", got, err)
	}
}

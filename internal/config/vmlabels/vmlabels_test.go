// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package vmlabels

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for list, want := range map[string]Prefixes{
		"":                         nil,
		"example.com/":             {"example.com/"},
		"a.example/, b.example/x-": {"a.example/", "b.example/x-"},
		"notkubevirt.io/tier":      {"notkubevirt.io/tier"},
	} {
		if got, err := Parse(list); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q and %v, want %q", list, got, err, want)
		}
	}
	for _, prefix := range []string{"", "/", "app", "example.com", "Example.com/", "example.com/*", "example.com//", "example.com/-", "kubevirt.io/", "vm.kubevirt.io/n"} {
		if _, err := Parse("example.org/," + prefix); !strings.Contains(fmt.Sprint(err), fmt.Sprintf("prefix %q", prefix)) {
			t.Errorf("%q: got %v, want an error that names it", prefix, err)
		}
	}
}

func TestView(t *testing.T) {
	ofPod := map[string]string{"app": "db", "a.example/old": "1", "a.example/tier": "1", "app.kubernetes.io/name": "db"}
	ofVM := map[string]string{"app": "other", "a.example/new": "", "a.example/tier": "2", "b.example/new": "1"}
	merged := map[string]string{"app": "db", "a.example/new": "", "a.example/tier": "2", "app.kubernetes.io/name": "db"}
	keys := strings.Fields("app a.example/old a.example/new a.example/tier b.example/new b.example/none app.kubernetes.io/name app.kubernetes.io/part-of kubevirt.io/size")
	prefixes, forbidden := Prefixes{"a.example/"}, errors.New("forbidden")
	record := &Record{Prefixes: prefixes, Labels: prefixes.Merge(nil, ofVM)}
	for name, c := range map[string]struct {
		prefixes           Prefixes
		ofVM               map[string]string
		record             *Record
		prefixesErr, vmErr error
		want               map[string]string
		unknown            string
	}{
		"on":                   {prefixes: prefixes, ofVM: ofVM, want: merged},
		"off":                  {ofVM: ofVM, want: ofPod},
		"off, and VM unread":   {vmErr: forbidden, want: ofPod},
		"no VM":                {prefixes: prefixes, want: ofPod},
		"VM unread":            {prefixes: prefixes, vmErr: forbidden, want: ofPod, unknown: "a.example/old a.example/new a.example/tier"},
		"prefixes unread":      {prefixesErr: forbidden, ofVM: ofVM, want: ofPod, unknown: "a.example/old a.example/new a.example/tier b.example/new"},
		"recorded":             {record: record, prefixesErr: forbidden, ofVM: ofVM, want: merged},
		"only recorded":        {record: record, prefixesErr: forbidden, vmErr: forbidden, want: merged},
		"orphan":               {record: record, prefixes: prefixes, want: merged},
		"off since the record": {record: record, ofVM: ofVM, want: ofPod},
		"both unread":          {prefixesErr: forbidden, vmErr: forbidden, want: ofPod, unknown: "a.example/new b.example/new b.example/none"},
	} {
		view := NewView(ofPod, c.record, c.prefixes, c.prefixesErr, func() (map[string]string, error) { return c.ofVM, c.vmErr })
		unknown := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return view.IsUnknown == nil || !view.IsUnknown(key) })
		if !maps.Equal(view.Labels, c.want) || strings.Join(unknown, " ") != c.unknown || (view.Unread != nil) != (c.unknown != "") {
			t.Errorf("%s: got the labels %v, of which %q are unknown because of %v", name, view.Labels, unknown, view.Unread)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package observer

import (
	"slices"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	got, err := Parse([]string{"trace", " drops", "trace"})
	if want := (Set{Drops, Trace}); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v and the error %v, want %v", got, err, want)
	}
	for _, name := range []string{"", "Drops", "probes"} {
		_, err := Parse([]string{"audit", name})
		if err == nil || !strings.Contains(err.Error(), `"`+name+`"`) || !strings.Contains(err.Error(), All().String()) {
			t.Errorf("%q: got the error %v, want one with that name and the valid ones", name, err)
		}
	}
}

func TestEntryListsDisabledObservers(t *testing.T) {
	const plain = `{"ns/lan":{"dhcp":{"state":"bound"}}}`
	written, err := WriteDisabled(plain, "ns/lan", Set{Capture, Drops, SiteProbes})
	if got, want := DisabledIn(written)["ns/lan"], (Set{Drops, SiteProbes}); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s lists %v, want %v; the error is %v", written, got, want, err)
	}
	restored, err := WriteDisabled(written, "ns/lan", Set{Capture})
	if err != nil || restored != plain {
		t.Errorf("got %s and the error %v, want %s", restored, err, plain)
	}
}

// TestUnknownNamesAreNotRead checks that the text of a pod's owner, who can edit the annotation, reaches no terminal.
func TestUnknownNamesAreNotRead(t *testing.T) {
	got := DisabledIn(`{"ns/lan":{"dhcp":{"disabled_observers":["\u001b[2J","drops"]}}}`)["ns/lan"]
	if want := (Set{Drops}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

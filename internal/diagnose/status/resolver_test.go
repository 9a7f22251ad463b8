// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package status

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestResolver checks that an attachment has the DNS configuration that its annotation tells of.
func TestResolver(t *testing.T) {
	annotation := `{"default/lan":{"mac_address":"7e:c9:bb:84:00:55","dhcp":{"ipv6":true,"ipv6_resolver":{"dns":["2001:db8::53"],"search":["example.org"]}}}}`
	e, _, err := podnet.EntryIn(annotation, "default/lan")
	if err != nil {
		t.Fatal(err)
	}
	a := newAttachment(assess.RecordOf(pod("web", "default/lan", annotation), "default/lan", e))
	if !slices.Equal(a.IPv6DNS, []string{"2001:db8::53"}) || !slices.Equal(a.IPv6Search, []string{"example.org"}) {
		t.Errorf("attachment %+v", a)
	}
}

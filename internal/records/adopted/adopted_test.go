// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package adopted

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

func TestNames(t *testing.T) {
	if got, want := Name("lan", netip.MustParseAddr("192.0.2.10")), "adopted-lan-192.0.2.10-094a367b"; got != want {
		t.Errorf("got %s, want %s, which existing records have", got, want)
	}
	seen := map[string]bool{}
	for _, network := range []string{"a_b", "a.b", "A-b", "a-b", strings.Repeat("x", 300), strings.Repeat("x", 301)} {
		for _, addr := range []string{"192.0.2.10", "2001:db8::", "2001:db8::1:0", "2001:db8:1::"} {
			name := Name(network, netip.MustParseAddr(addr))
			if problems := validation.IsDNS1123Subdomain(name); len(problems) > 0 || seen[name] {
				t.Errorf("%s: used twice: %v, problems: %v", name, seen[name], problems)
			}
			seen[name] = true
		}
	}
}

func TestLease(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	r := Record{
		Holder: Holder{Network: "lan", Namespace: "a", MAC: "00:50:56:00:00:01"},
		Addr:   netip.MustParseAddr("192.0.2.10"), VM: "db", Adopted: now, Expires: now.Add(time.Hour), Version: "7",
	}
	if got, err := FromLease(r.Lease()); got != r || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, r)
	}
	if r.Expired(now) || !r.Expired(r.Expires) || (Record{}).Expired(now) {
		t.Error("Expired doesn't follow Expires")
	}
	for right, wrong := range map[string]string{"192.0.2.10": "192.0.2.11", "00:50:56": "x", `"a"`: `""`, "{": "["} {
		lease := r.Lease()
		lease.Annotations[Key] = strings.Replace(lease.Annotations[Key], right, wrong, 1)
		if _, err := FromLease(lease); err == nil {
			t.Errorf("%s is accepted", lease.Annotations[Key])
		}
	}
}

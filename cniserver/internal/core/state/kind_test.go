// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// Parts of stored records.
const (
	vm        = `"vm":"vm1"`
	answered  = `"answered":true`
	ipv6Only  = `"ipv6_only":true`
	noServer  = `"static_only":true`
	external  = `"external":{"plugin":"/dhcp","config":{}}`
	static4   = `"static":{"addresses":["192.0.2.7"]}`
	static6   = `"static":{"addresses":["2001:db8::7"]}`
	virtualIP = `"static":{"virtual_ips":["192.0.2.8"]}`
	watched   = `"watched":{}`
	awaited   = `"watched":{"awaited":true}`
)

// record returns the attachment whose stored record consists of parts. It skips empty parts.
func record(t *testing.T, parts ...string) (a Attachment) {
	t.Helper()
	parts = slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == "" })
	if err := json.Unmarshal([]byte("{"+strings.Join(parts, ",")+"}"), &a); err != nil {
		t.Fatal(err)
	}
	return a
}

// truePredicates returns the names of the predicates that hold for an attachment.
func truePredicates(a Attachment) string {
	var names []string
	for _, p := range []struct {
		name  string
		holds bool
	}{
		{"leases", a.LeasesIPv4()},
		{"keeper", a.NeedsLeaseKeeper()},
		{"static", a.IsStatic()},
		{"answered", a.OVNAnswersGuest()},
		{"asks", a.GuestAsksServer()},
		{"learns", a.MayLearnAddress()},
		{"follows", a.UsesObservedGuestAddress()},
		{"awaits", a.AwaitsMigration()},
	} {
		if p.holds {
			names = append(names, p.name)
		}
	}
	return strings.Join(names, " ")
}

// TestKinds checks every combination of stored fields that a daemon writes, on each device.
func TestKinds(t *testing.T) {
	devices := []struct {
		stored string
		kind   DeviceKind
	}{
		{"", Veth},
		{`"device":{"pci":"0000:3b:10.2"}`, VFNetdev},
		{`"device":{"pci":"0000:3b:10.2","passed":true}`, VFPassthrough},
	}
	for _, test := range []struct {
		kind   AddressKind
		stored []string
		// want lists the predicates that hold, and wantOnVF those that hold on a virtual function, if they differ.
		want, wantOnVF string
	}{
		{PodDHCP, nil, "leases keeper", ""},
		{PodExternalDHCP, []string{external}, "leases", ""},
		{Static, []string{static4}, "static", ""},
		{NoIPv4, []string{ipv6Only}, "", ""},
		{GuestDHCP, []string{vm}, "leases asks learns", ""},
		{GuestDHCP, []string{vm, watched}, "leases asks follows", "leases asks learns follows"},
		{GuestDHCP, []string{vm, awaited}, "leases asks follows awaits", "leases asks learns follows awaits"},
		{GuestOVN, []string{vm, answered}, "leases keeper answered", ""},
		{GuestOVN, []string{vm, answered, watched}, "leases keeper answered", ""},
		{GuestOVN, []string{vm, answered, awaited}, "leases answered follows awaits", ""},
		{Static, []string{vm, answered, static4}, "static answered", ""},
		{Static, []string{vm, answered, static4, watched}, "static answered", ""},
		{Static, []string{vm, answered, static4, awaited}, "static answered follows awaits", ""},
		{Static, []string{noServer, static4}, "static", ""},
		{Static, []string{vm, noServer, answered, static4, watched}, "static answered", ""},
		{GuestChosen, []string{vm, noServer}, "learns", ""},
		{GuestChosen, []string{vm, noServer, watched}, "follows", "learns follows"},
		{GuestChosen, []string{vm, noServer, awaited}, "follows awaits", "learns follows awaits"},
		{NoIPv4, []string{vm, ipv6Only}, "", ""},
		{NoIPv4, []string{vm, ipv6Only, watched}, "follows", ""},
		{NoIPv4, []string{vm, ipv6Only, awaited}, "follows awaits", ""},
	} {
		// A static IPv6 address and virtual IPs change nothing.
		extras := []string{"", static6, virtualIP}
		if slices.Contains(test.stored, static4) {
			extras = extras[:1]
		}
		for _, device := range devices {
			want := test.want
			if device.stored != "" && test.wantOnVF != "" {
				want = test.wantOnVF
			}
			for _, extra := range extras {
				parts := append([]string{device.stored, extra}, test.stored...)
				a := record(t, parts...)
				if got := truePredicates(a); got != want {
					t.Errorf("%s: got %q, want %q", parts, got, want)
				}
				if a.IsPassthrough() != (device.kind == VFPassthrough) || a.HasVF() != (device.stored != "") {
					t.Errorf("%s: IsPassthrough() = %v, HasVF() = %v", parts, a.IsPassthrough(), a.HasVF())
				}
				if a.AddressKind() != test.kind || a.DeviceKind() != device.kind {
					t.Errorf("%s: got kinds %v and %v, want %v and %v", parts, a.AddressKind(), a.DeviceKind(), test.kind, device.kind)
				}
				// An older daemon must find the same flags in a new record.
				written := a
				written.Answered, written.IPv6Only = !a.Answered, !a.IPv6Only
				written.SetAddressKind(test.kind)
				if written.Answered != a.Answered || written.IPv6Only != a.IPv6Only {
					t.Errorf("%s: SetAddressKind(%v) stores answered=%v, ipv6_only=%v", parts, test.kind, written.Answered, written.IPv6Only)
				}
			}
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package ipv6

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/cnitest"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// TestGuestIPv6 checks that a guest has the IPv6 addresses that are heard at its port. Before
// that it has those of the attachment's record, or after a migration those of the source pod.
func TestGuestIPv6(t *testing.T) {
	const mac, key = "02:00:00:00:00:07", "sandbox:net1"
	records := cnitest.NewStore(t)
	a := state.Attachment{ContainerID: "sandbox", IfName: "net1", State: state.Live, OnNetwork: state.OnNetwork{MAC: mac}, Endpoint: state.Endpoint{VM: "vm"}}
	var looks []time.Duration
	var rejected []netip.Addr
	g := &Guests{
		attachments: records, prefixes: newPrefixTable(), guests: map[string]*guestAddresses{},
		scheduleSync: func(_ string, after time.Duration) { looks = append(looks, after) },
		onRejected:   func(_ string, addr netip.Addr) { rejected = append(rejected, addr) },
	}
	now := time.Unix(1e9, 0)
	see := func(s watcher.Sighting) { g.Observe(watcher.Observation{Key: key, At: now, Seen: s}) }
	has := func(when, want string) {
		t.Helper()
		if got := g.CurrentAddresses(a, now); fmt.Sprint(got.Addrs) != want {
			t.Errorf("%s the guest has %v, want %s", when, got, want)
		}
	}
	asks := watcher.Neighbor{Addr: netip.MustParseAddr("2001:db8::7"), Tentative: true}

	see(asks) // the port is unknown here, and has no IPv6 below
	if err := records.Put(key, a); err != nil {
		t.Fatal(err)
	}
	see(asks)
	if len(g.guests) > 0 || len(looks) > 0 {
		t.Errorf("something is known of %v", g.guests)
	}

	a.IPv6 = &state.IPv6{Mode: podnet.IPv6Auto, Addrs: []netip.Prefix{netip.MustParsePrefix("2001:db8::1/64")}}
	if err := records.Put(key, a); err != nil {
		t.Fatal(err)
	}
	see(asks)
	has("while others may answer", "[2001:db8::1/64]")
	if len(looks) != 2 || looks[0] <= 0 || looks[1] != looks[0] { // g.now has scheduled the second look
		t.Fatalf("it is looked at after %v", looks)
	}
	now = now.Add(looks[0])
	has("when nobody has answered", "[2001:db8::1/64 2001:db8::7/64]")
	see(watcher.Taken{Addr: netip.MustParseAddr("2001:db8::1")})
	if fmt.Sprint(rejected) != "[2001:db8::1]" {
		t.Errorf("refused: %v", rejected)
	}
	has("when another one has its first address", "[2001:db8::7/64]")

	g.InheritAddresses(a, podnet.Entry{Addrs: []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24"), netip.MustParsePrefix("fe80::7/64")}})
	has("after its migration", "[fe80::7/64]")
	g.forgetAttachment(key)
	has("after a restart", "[2001:db8::1/64]")
}

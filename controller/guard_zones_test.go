// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// startBesideGuest runs a test in zone z1, which has the pod of a guest. Node n2 is in another zone.
func startBesideGuest(t *testing.T, guest string, test func(*bench)) {
	t.Helper()
	startBenchInZone(t, "z1", test, fixture.NAD, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"), guest)
}

// TestRemoteGuestCausesNoTransaction takes a VM of another zone through its start, a renewal and its end.
func TestRemoteGuestCausesNoTransaction(t *testing.T) {
	remote := func(address, state string) string {
		return edited(fixture.VM("p2", mac2, address, state), "nodeName: n1", "nodeName: n2")
	}
	leasedUntil := func(end string) string {
		return edited(remote("192.0.2.2/24", podnet.StateBound), `"state":`, `"expires":"`+end+`","state":`)
	}
	for _, local := range []string{podnet.StateBound, podnet.StateOpen} {
		startBesideGuest(t, fixture.VM("p1", mac1, "192.0.2.1/24", local), func(b *bench) {
			synctest.Wait()
			before := b.db.transactions
			b.change(remotePod(3, "t"))
			b.wantTransactions(before)
			b.change(remote("", ""))
			b.change(remote("192.0.2.2/24", podnet.StateOpen))
			b.change(leasedUntil("2000-01-02T00:00:00Z"))
			b.change(leasedUntil("2000-01-03T00:00:00Z"))
			b.change("- Pod ns/p2")
			b.wantTransactions(before)
		})
	}
}

// TestOpenPortLosesAddressOfOthers has a pod of another zone claim an address that an open port may send from.
func TestOpenPortLosesAddressOfOthers(t *testing.T) {
	const address = "192.0.2.1"
	expecting := fixture.VM("p1", mac1, address+"/24", podnet.StateOpen)
	renewing := edited(fixture.VM("p1", mac1, "192.0.2.9/24", podnet.StateOpen), "0.0.0.0", address)
	guests := map[string]string{"expected": expecting, "unreadable": expecting, "renewed": renewing}
	rivals := map[string]string{
		"lease":   remotePod(1, "t"),
		"gateway": edited(remotePod(2, "t"), `"ipam_mode"`, `"gateway_ips":["`+address+`"],"ipam_mode"`),
		"server":  edited(remotePod(2, "t"), `"ipam_mode"`, `"dhcp":{"state":"bound","server":"`+address+`"},"ipam_mode"`),
	}
	for use, guest := range guests {
		for claim, rival := range rivals {
			t.Run(use+"/"+claim, func(t *testing.T) {
				startBesideGuest(t, guest, func(b *bench) {
					if use == "unreadable" {
						b.m.annotate("ns", "p1", podnet.Annotation, "{")
					}
					synctest.Wait()
					if sets := b.setsWith(address); len(sets) != 1 {
						t.Errorf("the free address is in the sets %q, want one", sets)
					}
					b.change(rival)
					if sets := b.setsWith(address); len(sets) > 0 || !b.guards(mac1) {
						t.Errorf("the taken address is in the sets %q; the port is guarded: %v", sets, b.guards(mac1))
					}
				})
			})
		}
	}
}

// TestForwardingGuestHasPinnedAddresses checks the guard of guests that send from addresses which no entry lists.
func TestForwardingGuestHasPinnedAddresses(t *testing.T) {
	for _, privilege := range []string{`{"routed_prefixes":["0.0.0.0/0"],"on_link":["192.0.2.0/24"]}`, `{"stations":2}`} {
		static := `"static":{"appliance":` + privilege + `,"grant":{"appliance":` + privilege + `}},"ipam_mode"`
		startBesideGuest(t, edited(fixture.VM("p1", mac1, "", podnet.StateOpen), `"ipam_mode"`, static), func(b *bench) {
			b.change(remotePod(3, "t"))
			b.wantInRows("with "+privilege, 3)
			if !strings.Contains(b.rules(), guard.PinnedAddresses().Name) {
				t.Errorf("with %s, no ACL has the pinned addresses", privilege)
			}
		})
	}
}

// TestGuardWithoutReportedSource has the entries of an older node daemon, whose guest may renew from any free address.
func TestGuardWithoutReportedSource(t *testing.T) {
	guest := func(state string) string {
		return edited(fixture.VM("p1", mac1, "192.0.2.9/24", state), `"source":"0.0.0.0",`, "")
	}
	for _, state := range []string{podnet.StateOpen, podnet.StateLost} {
		startBesideGuest(t, guest(podnet.StateBound), func(b *bench) {
			b.change(remotePod(3, "t"))
			b.change(guest(state))
			b.wantInRows("in the state "+state, 3)
			if strings.Contains(b.rules(), guard.DHCPSources().Name) {
				t.Errorf("in the state %s, the guest may renew only from reported addresses", state)
			}
			b.change(guest(podnet.StateBound))
			b.wantInRows("with a lease")
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// TestAddressConflict checks that only a problem's reason and address count, and not its wording.
func TestAddressConflict(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.1")
	for problem, want := range map[string]bool{
		`AddressInUse: address 192.0.2.1 on network "lan" is in use by pod ns/db (attachment ns/lan)`: true,
		`AddressInUse: pod ns/db has 192.0.2.1.`:                                                      true,
		`AddressInUse: taken (192.0.2.9); taken (192.0.2.1)`:                                          true,
		`AddressInUse: address 192.0.2.10 on network "lan"`:                                           false,
		`AddressInUse: address 192.0.2.9 on network "192.0.2.1" is in use by pod ns/192.0.2.1`:        false,
		`AddressContested: address 192.0.2.1 on network "lan"`:                                        false,
		`MACAddressInUse: 192.0.2.1`:                                                                  false,
	} {
		got, ok := findAddressConflict([]podevent.Problem{podevent.ParseProblem("PortNotBound: x"), podevent.ParseProblem(problem)}, addr)
		if ok != want || ok && got.String() != problem {
			t.Errorf("findAddressConflict(%q) = %q, %v, want %v", problem, got, ok, want)
		}
	}
}

// TestQueueDoesNotShortenPolling has an ADD wait for its turn for longer than it may poll, on a simulated clock.
func TestQueueDoesNotShortenPolling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const turn = 2 * time.Second
		o := &ovnWaiter{timeout: time.Second, polls: state.Pacer{AtOnce: 1, LongestTurn: turn}, isNodeBusy: func() bool { return true }}
		start := time.Now()
		for _, wantQueued := range []time.Duration{0, turn} {
			polling, done := o.beginPolling(t.Context(), state.Segment{})
			t.Cleanup(done)
			deadline, _ := polling.Deadline()
			queued, left := time.Since(start), time.Until(deadline)
			if queued != wantQueued || left != o.timeout {
				t.Errorf("after %v in the queue, %v are left for polling; want %v and %v", queued, left, wantQueued, o.timeout)
			}
		}
	})
}

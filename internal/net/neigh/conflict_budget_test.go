// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package neigh

import (
	"bytes"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

// TestBusyBudgetSkipsNoProbe checks many addresses at once. Their holders answer only the last broadcast, and the unicasts.
func TestBusyBudgetSkipsNoProbe(t *testing.T) {
	for _, checks := range []int{4, 40} {
		synctest.Test(t, func(t *testing.T) {
			budget, err := framebudget.New(0, nil)
			if err != nil {
				t.Fatal(err)
			}
			ctx := framebudget.For(framebudget.NewContext(t.Context(), budget), "physnet", "ns")
			began := time.Now()
			var running sync.WaitGroup
			for range checks {
				running.Go(func() {
					script := replies{}
					for polls := range NewLease4.Tries + 1 {
						script[NewLease4.Tries+polls] = arpReply(otherMAC, addr4)
					}
					c := newConn(script)
					if got, err := DetectConflict(ctx, c, Probe{Addr: addr4, Sender: senderMAC}, NewLease4); !bytes.Equal(got, otherMAC) {
						t.Errorf("one of %d checks has missed the conflict after %d probes (%v)", checks, c.sent, err)
					}
				})
			}
			running.Wait()
			// Within the budget, eight retransmissions take more than a second.
			if took := time.Since(began); took < time.Second || took > 2500*time.Millisecond {
				t.Errorf("%d checks took %v", checks, took)
			}
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
)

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

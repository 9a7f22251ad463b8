// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestPacer has five ADDs arrive together, on a simulated clock.
func TestPacer(t *testing.T) {
	const ms = time.Millisecond
	oneSegment := func(int) Segment { return Segment{VLAN: 1} }
	for name, test := range map[string]struct {
		longestTurn, exchange, timeout time.Duration
		segment                        func(add int) Segment
		want                           []time.Duration // when each exchange begins
	}{
		"quick answers":  {100 * ms, 10 * ms, time.Hour, oneSegment, []time.Duration{0, 0, 10 * ms, 10 * ms, 20 * ms}},
		"no answers":     {100 * ms, time.Minute, time.Hour, oneSegment, []time.Duration{0, 0, 100 * ms, 100 * ms, 200 * ms}},
		"long queue":     {4 * time.Second, time.Minute, time.Hour, oneSegment, []time.Duration{0, 0, 4 * time.Second, 4 * time.Second, longestWaitForTurn}},
		"short timeout":  {100 * ms, time.Minute, 240 * ms, oneSegment, []time.Duration{0, 0, 30 * ms, 30 * ms, 30 * ms}},
		"timed out":      {100 * ms, time.Minute, 0, oneSegment, []time.Duration{0, 0, 0, 0, 0}},
		"other segments": {100 * ms, time.Minute, time.Hour, func(add int) Segment { return Segment{VLAN: add / 3} }, []time.Duration{0, 0, 100 * ms, 0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &Pacer{AtOnce: 2, LongestTurn: test.longestTurn}
				ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
				defer cancel()
				start := time.Now()
				began := make([]time.Duration, len(test.want))
				var adds sync.WaitGroup
				for i := range began {
					adds.Go(func() {
						done := p.Wait(ctx, test.segment(i))
						began[i] = time.Since(start)
						time.Sleep(test.exchange)
						done()
					})
					synctest.Wait()
				}
				adds.Wait()
				if !slices.Equal(began, test.want) {
					t.Errorf("the exchanges began after %v, want %v", began, test.want)
				}
				if len(p.segments) > 0 {
					t.Errorf("the Pacer still has the segments %v", p.segments)
				}
			})
		})
	}
}

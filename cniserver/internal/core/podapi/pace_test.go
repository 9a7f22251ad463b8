// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestGroupsTakeTurns(t *testing.T) {
	const gap, crowd = 10 * time.Second, 30
	synctest.Test(t, func(t *testing.T) {
		size := &clusterSize{}
		size.nodes.Store(500)
		turns := newTurns(size)
		var used sync.Map
		await := func(key, group string, limit time.Duration) {
			start := time.Now()
			for delay := gap; delay > 0; time.Sleep(delay) {
				delay = turns.DelayFor(t.Context(), key, group, false)
			}
			if other, isUsed := used.LoadOrStore(time.Now().UnixNano(), key); isUsed {
				t.Errorf("%s and %s have had the same turn", key, other)
			}
			if waited := time.Since(start); waited > limit {
				t.Errorf("%s has waited for %v, want at most %v", key, waited, limit)
			}
		}
		var all sync.WaitGroup
		for i := range crowd {
			all.Go(func() { await(fmt.Sprint(i), "large", 2*crowd*gap) })
		}
		for range 3 * crowd {
			synctest.Wait()
			await("single", "small", 2*gap)
		}
		all.Wait()
	})
}

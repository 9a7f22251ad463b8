// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podapi

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// readByFive starts one read, and four more while that is under way. Each read returns its number, and the one with the number failing fails.
func readByFive(t *testing.T, failing int) (got []int) {
	synctest.Test(t, func(t *testing.T) {
		var shared sharedReads[int]
		var callers sync.WaitGroup
		reads := 0
		got = make([]int, 5)
		for i := range got {
			callers.Go(func() {
				got[i], _ = shared.do(t.Context(), "pod", func() (int, error) {
					time.Sleep(time.Second)
					if reads++; reads == failing {
						return 0, errors.New("the connection was lost")
					}
					return reads, nil
				})
			})
			synctest.Wait()
		}
		callers.Wait()
	})
	slices.Sort(got[1:])
	return got
}

func TestLaterCallersShareTheNextRead(t *testing.T) {
	if got, want := readByFive(t, 0), []int{1, 2, 2, 2, 2}; !slices.Equal(got, want) {
		t.Errorf("the callers get the reads %v, want %v", got, want)
	}
}

func TestFailedReadIsNotShared(t *testing.T) {
	if got, want := readByFive(t, 2), []int{1, 0, 3, 3, 3}; !slices.Equal(got, want) {
		t.Errorf("the callers get the reads %v, want %v", got, want)
	}
}

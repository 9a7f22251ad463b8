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

// TestBatcher makes 40 changes at once. The first write fails, and so does one change.
func TestBatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const changes = 40
		errAPI := errors.New("the API server is down")
		errRejected := errors.New("the change is rejected")
		var b batcher
		stored := ""
		writes := 0
		send := func(apply change) error {
			time.Sleep(time.Second)
			value, err := apply(stored)
			writes++
			if writes == 1 {
				return errAPI
			}
			stored = value
			return err
		}
		got := make([]error, changes)
		var callers sync.WaitGroup
		for i := range changes {
			apply := func(old string) (string, error) {
				if i == 1 {
					return "", errRejected
				}
				return old + "x", nil
			}
			callers.Go(func() { got[i] = b.write(t.Context(), "pod", apply, send) })
			synctest.Wait()
		}
		callers.Wait()
		if want := append([]error{errAPI, errRejected}, make([]error, changes-2)...); !slices.Equal(got, want) {
			t.Errorf("the errors are %v", got)
		}
		if writes != 2 || len(stored) != changes-2 || len(b.waiting) > 0 {
			t.Errorf("%d writes have made %d changes, and %d still wait", writes, len(stored), len(b.waiting))
		}
	})
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dependency

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowRetriesAreOneFault(t *testing.T) {
	for pause, wantFailing := range map[time.Duration]bool{time.Minute: true, 2 * time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			var list List
			list.Track(APIWrite).Report(nil)
			for range 3 {
				time.Sleep(pause)
				attempt := list.Begin(APIWrite, "write a pod")
				time.Sleep(30 * time.Second)
				attempt.Report(context.DeadlineExceeded)
				attempt.Close()
			}
			if err := list.States().Err(); (err != nil) != wantFailing {
				t.Errorf("with pauses of %v: got %v, want an error: %t", pause, err, wantFailing)
			}
		})
	}
}

func TestSlowAttemptAmongSuccessesIsNoFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var list List
		slow := list.Begin(APIWrite, "write a pod")
		for range 6 {
			other := list.Begin(APIWrite, "write a pod")
			other.Report(nil)
			other.Close()
			time.Sleep(10 * time.Second)
		}
		slow.Report(context.DeadlineExceeded)
		if err := list.States().Err(); err != nil {
			t.Error(err)
		}
	})
}

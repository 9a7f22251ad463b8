// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"log/slog"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitOutlastsRestart(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		elapsedAfterRestart := func(key string) time.Duration {
			w, err := OpenWaits(dir, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			return time.Since(w.Began(key))
		}
		elapsedAfterRestart("a")
		time.Sleep(time.Minute)
		if a, b := elapsedAfterRestart("a"), elapsedAfterRestart("b"); a != time.Minute || b != 0 {
			t.Errorf("the waits have lasted %v and %v, want a minute and no time", a, b)
		}
		time.Sleep(2 * declineMemory)
		elapsedAfterRestart("c")
		if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
			t.Errorf("got the files %v and the error %v, want only that of the new wait", files, err)
		}
	})
}

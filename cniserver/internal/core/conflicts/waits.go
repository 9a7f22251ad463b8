// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package conflicts

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/store"
)

// Waits records when the node began to wait for a holder. The records are on disk and belong to no attachment, so that neither
// another ADD nor a restart begins a wait anew.
type Waits struct {
	mu    sync.Mutex
	began *store.Store[time.Time]
	log   *slog.Logger
}

// OpenWaits reads the records of a directory.
func OpenWaits(dir string, log *slog.Logger) (*Waits, error) {
	began, err := store.Open[time.Time](dir, log)
	return &Waits{began: began, log: log}, err
}

// Began returns the time of the first call with a key.
func (w *Waits) Began(key string) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	// A wait that begins in the future is from before a change of the clock.
	if began, ok := w.began.Get(key); ok && time.Since(began) >= 0 {
		return began
	}
	for old, began := range w.began.All() {
		if time.Since(began) > declineMemory {
			_ = w.began.Delete(old) // A file that remains is deleted after the next restart.
		}
	}
	now := time.Now()
	if _, err := w.began.Keep(key, now); err != nil {
		w.log.Warn("can't record the wait for an address that another pod has; a restart would begin it anew", "key", key, "err", err)
	}
	return now
}

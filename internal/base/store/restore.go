// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

// restoreInterval is how often SyncLater looks for files that another program has removed.
const restoreInterval = 5 * time.Second

// awaitWork returns when there is something to write, or ctx has ended.
func (s *Store[T]) awaitWork(ctx context.Context, restore <-chan time.Time, disk *dependency.Use) {
	for {
		select {
		case <-s.changed:
			return
		case <-ctx.Done():
			return
		case <-restore:
			s.findLostFiles()
			s.report(disk, nil)
		}
	}
}

// findLostFiles creates the directory if it is gone, and marks the records without a file as unwritten.
func (s *Store[T]) findLostFiles() {
	files, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		s.log.Warn("the record directory has been removed; writing its records again", "dir", s.dir)
		_ = os.MkdirAll(s.dir, 0o700) // if this fails, so do the writes, which report it
	} else if err != nil {
		return
	}
	isListed := map[string]bool{}
	for _, f := range files {
		isListed[f.Name()] = true
	}
	for _, key := range s.keys() {
		if isListed[fileName(key)] {
			continue
		}
		if _, err := os.Stat(s.path(key)); err != nil { // otherwise the record is newer than the listing
			s.giveUp(key, err)
		}
	}
}

func (s *Store[T]) keys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.records))
}

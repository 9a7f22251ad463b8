// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
)

const (
	// syncDelay is how long SyncLater waits for more changes, so that one sync serves them all.
	syncDelay = time.Second
	// longestPause is the longest pause between two tries while the disk fails.
	longestPause = 30 * time.Second
)

// Keep is like Put, but the record counts even if the disk doesn't take it. After an error, it is
// only in memory until SyncLater can write it. began reports whether the disk had the key's record
// until now. CheckKey must accept the key.
func (s *Store[T]) Keep(key string, record T) (began bool, err error) {
	return s.put(key, record, true)
}

// Change is like Keep for what change makes of a key's present record. It does nothing if there is none.
func (s *Store[T]) Change(key string, change func(T) T) error {
	defer s.lock(key)()
	record, ok := s.Get(key)
	if !ok {
		return nil
	}
	_, err := s.write(key, change(record), true)
	return err
}

// Unwritten returns how many records are only in memory.
func (s *Store[T]) Unwritten() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for key := range s.unwritten {
		if _, there := s.records[key]; there { // else only its file is left to be removed
			n++
		}
	}
	return n
}

// Failure returns why the record of a key is only in memory, or nil if it is not.
func (s *Store[T]) Failure(key string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unwritten[key]
}

// written notes that a file has its record. The caller holds s.mu.
func (s *Store[T]) written(key string) {
	delete(s.unwritten, key)
	s.unsynced[key] = struct{}{}
	s.change()
}

// unwrite notes why a file doesn't have its record, and reports whether that is new. The caller holds s.mu.
func (s *Store[T]) unwrite(key string, err error) bool {
	if _, known := s.unwritten[key]; known {
		return false
	}
	s.unwritten[key] = err
	s.change()
	return true
}

// change wakes SyncLater.
func (s *Store[T]) change() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

// SyncLater writes the changes of Put, Keep and Delete to the disk, about a second after they were made.
// When ctx ends, it writes the rest at once, and returns. When the disk fails, it tries again, less and
// less often. It logs when the disk starts to fail, when it works again, and if it still fails at the end.
// It also writes the files again that another program has removed.
func (s *Store[T]) SyncLater(ctx context.Context) error {
	restore := time.NewTicker(restoreInterval)
	defer restore.Stop()
	disk := dependency.From(ctx).Track(dependency.StateDirectory)
	defer disk.Close()
	s.report(disk, nil)
	failures := 0 // in a row
	for ended := false; !ended; {
		failing := failures > 0
		if failing {
			s.findLostFiles()
		} else {
			s.awaitWork(ctx, restore.C, disk)
		}
		ended = backoff.Sleep(ctx, backoff.Delay(syncDelay, longestPause, failures)) != nil
		err := errors.Join(s.rewrite(), s.sync())
		s.report(disk, err)
		if err != nil && (!failing || ended) {
			s.log.Error("can't write records to disk; a restart or a power failure would lose them", "dir", s.dir, "unwritten", s.Unwritten(), "err", err)
		} else if err == nil && failing {
			s.log.Info("all records are on disk again", "dir", s.dir)
		}
		failures++
		if err == nil {
			failures = 0
		}
	}
	return ctx.Err()
}

// rewrite writes all files that differ from their records. If some fail, it returns one of the errors.
func (s *Store[T]) rewrite() (failed error) {
	s.mu.Lock()
	keys := maps.Clone(s.unwritten)
	s.mu.Unlock()
	for key := range keys {
		failed = cmp.Or(s.rewriteFile(key), failed)
	}
	return failed
}

// rewriteFile writes a record to its file, or removes the file if there is no record.
func (s *Store[T]) rewriteFile(key string) error {
	defer s.lock(key)()
	if record, there := s.Get(key); there {
		_, err := s.write(key, record, true)
		return err
	}
	return s.erase(key)
}

// sync writes unsynced files to the disk. A file that fails has to be written anew, since the
// kernel has given up its data.
func (s *Store[T]) sync() (failed error) {
	s.mu.Lock()
	keys := s.unsynced
	s.unsynced = map[string]struct{}{}
	s.mu.Unlock()
	if len(keys) == 0 {
		return nil
	}
	for key := range keys {
		if err := syncPath(s.path(key)); err != nil && !errors.Is(err, fs.ErrNotExist) { // else it was removed
			failed = fmt.Errorf("syncing record %s: %w", key, err)
			s.giveUp(key, failed)
		}
	}
	if err := syncPath(s.dir); err != nil {
		failed = fmt.Errorf("syncing records: %w", err)
		s.mu.Lock()
		maps.Copy(s.unsynced, keys)
		s.mu.Unlock()
	}
	return failed
}

// giveUp notes that a file's contents can't be relied on.
func (s *Store[T]) giveUp(key string, err error) {
	defer s.lock(key)()
	s.mu.Lock()
	defer s.mu.Unlock()
	if r, there := s.records[key]; there {
		r.size = maxFile // nothing may be appended
		s.records[key] = r
	}
	s.unwrite(key, err)
}

// syncPath writes a file's data, or a directory's entries, to the disk.
func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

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

// longestRound is the time between two results of SyncLater after which the disk is taken to hang.
const longestRound = 75 * time.Second

// report passes the result of a round of SyncLater to the list of dependencies.
func (s *Store[T]) report(disk *dependency.Use, err error) {
	if err == nil {
		err = checkWritable(s.dir)
	}
	disk.Report(err)
	disk.Expect(longestRound, fmt.Errorf("%s: the disk doesn't answer", s.dir))
}

// checkWritable returns why a directory would take no new record. It writes only if the kernel gives cause for doubt:
// root may still have room on a full disk.
func checkWritable(dir string) error {
	var room unix.Statfs_t
	isFull := unix.Statfs(dir, &room) == nil && (room.Blocks > 0 && room.Bavail == 0 || room.Files > 0 && room.Ffree == 0)
	if !isFull && unix.Access(dir+"/.", unix.W_OK) == nil {
		return nil
	}
	f, err := os.CreateTemp(dir, prefixTemp+"*")
	if errors.Is(err, fs.ErrNotExist) {
		return os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return err
	}
	return errors.Join(write(f, make([]byte, maxFile)), os.Remove(f.Name()))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package store keeps records on disk, each in a small JSON file. Put writes a record to its file
// first, and then to memory. A crash at any moment leaves either the old record or the new one.
//
// A file has the last few versions of its record, one after the other. The last complete one
// counts. A version that was cut off is ignored. Appending a version takes a single write to an
// existing file. Replacing the file would take several writes to the disk, and a search for a free
// inode. A file that has grown to maxFile is written anew.
//
// A record that was written survives the end of the process, even by kill -9, since the kernel has
// the data. It survives a power failure only after an fsync, which takes a disk milliseconds.
// Nobody waits for that: see SyncLater.
package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/keylock"
)

const (
	suffix        = ".json"
	suffixCorrupt = ".corrupt"
	prefixTemp    = "."
	maxFileName   = 255
	// maxFile is the size, in bytes, up to which versions are appended to a file.
	maxFile = 16 << 10
	// mostCorrupt is how many *.corrupt files Open leaves.
	mostCorrupt = 100
)

// Store holds the records of one directory. It is the directory's only user, and is safe for
// concurrent use. Writes of different records don't wait for each other.
type Store[T any] struct {
	dir string
	log *slog.Logger
	// changed has room for one signal that SyncLater has something to do.
	changed chan struct{}

	writing keylock.Locks // by key

	mu      sync.Mutex
	records map[string]stored[T]
	// groupsOf name the groups of a record, and groups has the keys in each group. Both are nil until GroupBy.
	groupsOf []func(T) string
	groups   map[string][]string
	// unsynced has the keys whose files have to be synced. unwritten has the keys whose files
	// differ from the records, with the reason.
	unsynced  map[string]struct{}
	unwritten map[string]error
}

// stored is a record and the size of its file. The size is at least maxFile if nothing may be appended.
type stored[T any] struct {
	record T
	size   int
}

// Open reads the records of a directory, and creates the directory if necessary. It renames a file
// that it can't read as a record to *.corrupt, logs that, and goes on. It keeps the newest of these
// files for people to look at. It removes empty files, which a first write leaves if it is cut off.
func Open[T any](dir string, log *slog.Logger) (*Store[T], error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("record directory: %w", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("record directory: %w", err)
	}
	s := &Store[T]{
		dir: dir, log: log, changed: make(chan struct{}, 1),
		records:  map[string]stored[T]{},
		unsynced: map[string]struct{}{}, unwritten: map[string]error{},
	}
	var failed error
	for _, f := range files {
		failed = errors.Join(failed, s.loadFile(f.Name()))
	}
	for _, f := range surplus(files) {
		failed = errors.Join(failed, os.Remove(filepath.Join(dir, f.Name())))
	}
	if failed != nil {
		// A disk that takes no changes is no reason to ignore the records.
		log.Error("can't clean up the record directory", "err", failed)
	}
	return s, nil
}

// Migrate replaces each record with what a function returns for it. It writes no file. Call it right after Open.
func (s *Store[T]) Migrate(migrate func(T) T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, r := range s.records {
		r.record = migrate(r.record)
		s.records[key] = r
	}
}

// surplus returns all *.corrupt files but the newest.
func surplus(files []os.DirEntry) (aside []os.FileInfo) {
	for _, f := range files {
		if !strings.HasSuffix(f.Name(), suffixCorrupt) {
			continue
		}
		if info, err := f.Info(); err == nil {
			aside = append(aside, info)
		}
	}
	slices.SortFunc(aside, func(a, b os.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	return aside[min(len(aside), mostCorrupt):]
}

// loadFile reads the record in a file, if it is a record's file. It returns an error only if it
// can't change the directory.
func (s *Store[T]) loadFile(file string) error {
	path := filepath.Join(s.dir, file)
	if strings.HasPrefix(file, prefixTemp) {
		return os.Remove(path) // left by a write that was cut off
	}
	name, ok := strings.CutSuffix(file, suffix)
	if !ok {
		return nil
	}
	key, record, err := read[T](path, name)
	switch {
	case err == io.EOF:
		s.log.Warn("removing an empty record, whose first write was interrupted", "file", path)
		return os.Remove(path)
	case err != nil:
		s.log.Error("can't read a record; setting it aside", "file", path+suffixCorrupt, "err", err)
		return os.Rename(path, path+suffixCorrupt)
	}
	s.records[key] = record
	return nil
}

func read[T any](path, name string) (key string, out stored[T], err error) {
	if key, err = url.PathUnescape(name); err != nil {
		return "", out, err
	}
	f, err := os.Open(path)
	if err != nil {
		return "", out, err
	}
	defer f.Close()
	out.record, out.size, err = lastVersion[T](f)
	return key, out, err
}

// lastVersion returns the last complete version in a file, and the file's size. The size is maxFile
// if the file ends with a version that was cut off.
func lastVersion[T any](f io.Reader) (last T, size int, err error) {
	versions := json.NewDecoder(f)
	for n := 0; ; n++ {
		var version T
		var syntax *json.SyntaxError
		switch err := versions.Decode(&version); {
		case err == nil:
			last, size = version, int(versions.InputOffset())
		case n > 0 && err == io.EOF:
			return last, size, nil
		case n > 0 && (errors.Is(err, io.ErrUnexpectedEOF) || errors.As(err, &syntax)):
			// After a power failure, there can be zeros instead of the version.
			return last, maxFile, nil
		default:
			return last, 0, err
		}
	}
}

// CheckKey returns an error if no record can have this key.
func CheckKey(key string) error {
	if name := fileName(key); key == "" || len(name) > maxFileName || strings.HasPrefix(name, prefixTemp) {
		return fmt.Errorf("record key %q is not valid as a file name", key)
	}
	return nil
}

func fileName(key string) string { return url.PathEscape(key) + suffix }

func (s *Store[T]) path(key string) string { return filepath.Join(s.dir, fileName(key)) }

// Put writes a record. When it returns, the record survives the end of the process. A power failure within the
// next second or so can undo the write, or lose the record. After an error, the record is what it was before.
func (s *Store[T]) Put(key string, record T) error {
	_, err := s.put(key, record, false)
	return err
}

// put writes a record. If kept is set, the record is in memory even after an error. began then
// reports whether the disk was up to date until now.
func (s *Store[T]) put(key string, record T, kept bool) (began bool, err error) {
	if err := CheckKey(key); err != nil {
		return false, err
	}
	defer s.lock(key)()
	return s.write(key, record, kept)
}

// write does what put does. The caller has the key's lock.
func (s *Store[T]) write(key string, record T, kept bool) (began bool, err error) {
	data, err := json.Marshal(record)
	if err != nil {
		return false, fmt.Errorf("record %s: %w", key, err)
	}
	data = append(data, '\n')
	s.mu.Lock()
	old, there := s.records[key]
	s.mu.Unlock()
	path, size := s.path(key), len(data)
	switch {
	case !there:
		err = writeFirst(path, data)
	case old.size+size <= maxFile:
		size += old.size
		err = writeNext(path, data)
	default:
		err = WriteFile(path, data)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.set(key, stored[T]{record, size})
		s.written(key)
		return false, nil
	}
	err = fmt.Errorf("record %s: %w", key, err)
	if kept {
		old.record, there = record, true
		began = s.unwrite(key, err)
	}
	if there {
		old.size = maxFile // there may be a part of a version behind it
		s.set(key, old)
	}
	return began, err
}

// Get returns a record; ok is false when there is none.
func (s *Store[T]) Get(key string) (record T, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, ok := s.records[key]
	return r.record, ok
}

// Len returns the number of records.
func (s *Store[T]) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.records)
}

// All returns the records by key.
func (s *Store[T]) All() map[string]T {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]T, len(s.records))
	for key, r := range s.records {
		all[key] = r.record
	}
	return all
}

// Delete removes a record. It is no error if there is none. After an error, the record is gone from
// memory all the same, and SyncLater removes its file.
func (s *Store[T]) Delete(key string) error {
	if err := CheckKey(key); err != nil {
		return err
	}
	defer s.lock(key)()
	return s.erase(key)
}

// erase does what Delete does. The caller has the key's lock.
func (s *Store[T]) erase(key string) error {
	err := os.Remove(s.path(key))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaveGroup(key)
	delete(s.records, key)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("record %s: %w", key, err)
		s.unwrite(key, err)
		return err
	}
	s.written(key)
	return nil
}

// lock waits until nobody else writes the record of a key.
func (s *Store[T]) lock(key string) (unlock func()) {
	unlock, _ = s.writing.Lock(context.Background(), key, nil) // can't fail: this context never ends
	return unlock
}

// GroupBy makes the store keep an index of its records by the name that each function returns, for Group. The functions
// must return different names for a record.
func (s *Store[T]) GroupBy(groupsOf ...func(T) string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groupsOf = groupsOf
	s.groups = map[string][]string{}
	for key, r := range s.records {
		s.set(key, r)
	}
}

// Group returns the records of one group, in no particular order.
func (s *Store[T]) Group(name string) []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	records := make([]T, len(s.groups[name]))
	for i, key := range s.groups[name] {
		records[i] = s.records[key].record
	}
	return records
}

// set puts a record into memory and into its groups. The caller holds s.mu.
func (s *Store[T]) set(key string, r stored[T]) {
	s.leaveGroup(key)
	s.records[key] = r
	for _, groupOf := range s.groupsOf {
		name := groupOf(r.record)
		s.groups[name] = append(s.groups[name], key)
	}
}

// leaveGroup takes a key out of the groups of its present record, if it has one. The caller holds s.mu.
func (s *Store[T]) leaveGroup(key string) {
	r, ok := s.records[key]
	if !ok {
		return
	}
	for _, groupOf := range s.groupsOf {
		name := groupOf(r.record)
		s.groups[name] = slices.DeleteFunc(s.groups[name], func(member string) bool { return member == key })
		if len(s.groups[name]) == 0 {
			delete(s.groups, name)
		}
	}
}

// writeFirst writes the first version of a record to its file. A failed write may have left the
// file there. After a power failure, the version can be incomplete.
func writeFirst(path string, version []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := write(f, version); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}

// writeNext appends a version to a file.
func writeNext(path string, version []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return write(f, version)
}

// WriteFile replaces the contents of a file with data. If it fails, or this process ends meanwhile,
// the file stays as it was. The file may be in the directory of a Store, unless it has the name of
// a record or of a *.corrupt file. It may not survive a power failure.
func WriteFile(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), prefixTemp+"*")
	if err != nil {
		return err
	}
	err = write(f, data)
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

func write(f *os.File, data []byte) error {
	_, err := f.Write(data)
	return errors.Join(err, f.Close())
}

// Lock makes this process the only user of a directory, until it closes the file. It creates the
// directory if necessary.
func Lock(dir string) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("state directory: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("state directory %s: another daemon uses it: %w", dir, err), f.Close())
	}
	return f, nil
}

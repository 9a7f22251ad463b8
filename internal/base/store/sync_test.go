// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// failures records for each line that is logged whether it is an error.
type failures struct {
	slog.Handler
	mu  sync.Mutex
	all []bool
}

func (f *failures) Enabled(context.Context, slog.Level) bool { return true }

func (f *failures) Handle(_ context.Context, r slog.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.all = append(f.all, r.Level == slog.LevelError)
	return nil
}

// syncLater runs SyncLater until end is called. reports says for each line that it has logged whether it is an error.
// It returns when SyncLater has made its first check of the directory, which would create a missing one again.
func syncLater(s *Store[record]) (reports func() []bool, end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var logged failures
	s.log = slog.New(&logged)
	var syncing sync.WaitGroup
	syncing.Go(func() { _ = s.SyncLater(ctx) })
	synctest.Wait()
	reports = func() []bool {
		logged.mu.Lock()
		defer logged.mu.Unlock()
		return logged.all
	}
	return reports, func() { cancel(); syncing.Wait() }
}

// TestKeep changes records while their directory can't be written to. Memory must have the changes at once. The disk
// must have them some time after the directory is back, at the latest when SyncLater ends.
func TestKeep(t *testing.T) {
	for name, atEnd := range map[string]bool{"in time": false, "at the end": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := filepath.Join(t.TempDir(), "records")
				s := open(t, dir)
				for _, key := range []string{"changed", "deleted", "back"} {
					if err := s.Put(key, record{"old"}); err != nil {
						t.Fatal(err)
					}
				}
				reports, end := syncLater(s)
				if err := errors.Join(os.Rename(dir, dir+".away"), os.WriteFile(dir, nil, 0o600)); err != nil {
					t.Fatal(err)
				}
				for _, key := range []string{"changed", "new"} {
					for _, want := range []bool{true, false} {
						if began, err := s.Keep(key, record{"kept"}); err == nil || began != want {
							t.Errorf("Keep(%s): %v, %v; want %v and an error", key, began, err, want)
						}
					}
				}
				for _, key := range []string{"deleted", "back"} {
					if err := s.Delete(key); err == nil {
						t.Errorf("Delete(%s): no error", key)
					}
				}
				for _, key := range []string{"back", "changed"} {
					if err := s.Put(key, record{"put"}); err == nil {
						t.Errorf("Put(%s): no error", key)
					}
				}
				want := map[string]record{"changed": {"kept"}, "new": {"kept"}}
				if diff := cmp.Diff(want, s.All()); diff != "" || s.Unwritten() != 2 {
					t.Errorf("%d unwritten, records (-want +got):\n%s", s.Unwritten(), diff)
				}
				time.Sleep(time.Hour)
				synctest.Wait()
				if diff := cmp.Diff([]bool{true}, reports()); diff != "" {
					t.Errorf("failures reported (-want +got):\n%s", diff)
				}
				if err := errors.Join(os.Remove(dir), os.Rename(dir+".away", dir)); err != nil {
					t.Fatal(err)
				}
				if !atEnd {
					time.Sleep(longestPause)
					synctest.Wait()
					if diff := cmp.Diff(want, open(t, dir).All()); diff != "" || s.Unwritten() != 0 {
						t.Errorf("%d unwritten, on disk (-want +got):\n%s", s.Unwritten(), diff)
					}
				}
				end()
				if diff := cmp.Diff(want, open(t, dir).All()); diff != "" {
					t.Errorf("on disk at the end (-want +got):\n%s", diff)
				}
				if diff := cmp.Diff([]bool{true, false}, reports()); diff != "" {
					t.Errorf("failures reported (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// TestFailedSync checks that a record is written anew if it couldn't be synced.
func TestFailedSync(t *testing.T) {
	dir := t.TempDir()
	s, file := open(t, dir), filepath.Join(dir, "key.json")
	if err := s.Put("key", record{"lost"}); err != nil {
		t.Fatal(err)
	}
	// A link to itself can't be opened.
	if err := errors.Join(os.Remove(file), os.Symlink(file, file)); err != nil {
		t.Fatal(err)
	}
	if err := s.sync(); err == nil || s.Unwritten() != 1 {
		t.Errorf("%d unwritten, error %v", s.Unwritten(), err)
	}
	if err := errors.Join(s.rewrite(), s.sync()); err != nil || s.Unwritten() != 0 {
		t.Errorf("%d unwritten, error %v", s.Unwritten(), err)
	}
	if got, _ := open(t, dir).Get("key"); got.Name != "lost" {
		t.Errorf("on disk: %v", got)
	}
}

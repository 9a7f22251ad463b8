// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

type record struct{ Name string }

func open(t *testing.T, dir string) *Store[record] {
	t.Helper()
	s, err := Open[record](dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRecordsSurviveReopening(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	s := open(t, dir)
	for key, r := range map[string]record{"c1_net1": {"one"}, "c1/eth@0": {"two"}, "gone": {"three"}} {
		if err := s.Put(key, r); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 {
		if err := s.Delete("gone"); err != nil {
			t.Fatal(err)
		}
	}
	want := map[string]record{"c1_net1": {"one"}, "c1/eth@0": {"two"}}
	if diff := cmp.Diff(want, s.All()); diff != "" {
		t.Errorf("before reopening (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(want, open(t, dir).All()); diff != "" {
		t.Errorf("after reopening (-want +got):\n%s", diff)
	}
}

// TestCorruptRecordIsSetAside checks that an unreadable file is renamed, and doesn't hide the other records.
func TestCorruptRecordIsSetAside(t *testing.T) {
	dir := t.TempDir()
	if err := open(t, dir).Put("good", record{"x"}); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{"bad.json": "{\"Name\": ", "empty.json": "", ".tmp-1": "cut off"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(map[string]record{"good": {"x"}}, open(t, dir).All()); diff != "" {
		t.Errorf("records (-want +got):\n%s", diff)
	}
	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, filepath.Base(f))
	}
	if diff := cmp.Diff([]string{"bad.json.corrupt", "good.json"}, names); diff != "" { // the empty file is removed
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

// TestManyCorrupt checks that only the newest of the files that were set aside are kept.
func TestManyCorrupt(t *testing.T) {
	dir := t.TempDir()
	for i := range mostCorrupt + 20 {
		name := filepath.Join(dir, fmt.Sprintf("%d.json%s", i, suffixCorrupt))
		at := time.Unix(int64(1000-i), 0)
		if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Chtimes(name, at, at)); err != nil {
			t.Fatal(err)
		}
	}
	open(t, dir)
	files, err := os.ReadDir(dir)
	if err != nil || len(files) != mostCorrupt {
		t.Errorf("%d files are left, error %v", len(files), err)
	}
	if _, err := os.Stat(filepath.Join(dir, "0.json.corrupt")); err != nil {
		t.Errorf("the newest: %v", err)
	}
}

func TestKeysThatCantBeFileNames(t *testing.T) {
	s := open(t, t.TempDir())
	for _, key := range []string{"", ".hidden", "..", strings.Repeat("x", 256)} {
		if err := s.Put(key, record{}); err == nil {
			t.Errorf("Put(%q) succeeded", key)
		}
	}
	if len(s.All()) != 0 {
		t.Errorf("records were kept: %v", s.All())
	}
}

// TestVersions writes one record again and again. Its file must stay small. If the process ends at any byte of the
// last write, the record must be the last version or the one before.
func TestVersions(t *testing.T) {
	dir := t.TempDir()
	s, file := open(t, dir), filepath.Join(dir, "key.json")
	want := record{}
	for i := range 2000 {
		want = record{fmt.Sprintf("version %d", i)}
		if err := s.Put("key", want); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(file); err != nil || info.Size() > maxFile {
			t.Fatalf("after %d versions: %v, error %v", i+1, info.Size(), err)
		}
	}
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	last, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	for cut := range len(last) + 2 {
		if err := os.WriteFile(file, content[:len(content)-cut], 0o600); err != nil {
			t.Fatal(err)
		}
		want := "version 1999"
		if cut > 1 { // more than the final newline
			want = "version 1998"
		}
		s := open(t, dir)
		if got, ok := s.Get("key"); !ok || got.Name != want {
			t.Fatalf("%d bytes cut off: got %v, want %s", cut, got, want)
		}
		if err := s.Put("key", record{"next"}); err != nil {
			t.Fatal(err)
		}
		if got, ok := open(t, dir).Get("key"); !ok || got.Name != "next" {
			t.Fatalf("%d bytes cut off, and then another version: got %v", cut, got)
		}
	}
}

// TestZeros checks that a last version with zeros is ignored. A power failure can leave them in the place of data.
func TestZeros(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "key.json")
	for _, tail := range []string{"\x00\x00\x00", "{\"Na\x00\x00"} {
		if err := os.WriteFile(file, []byte("{\"Name\":\"good\"}\n"+tail), 0o600); err != nil {
			t.Fatal(err)
		}
		s := open(t, dir)
		if got, ok := s.Get("key"); !ok || got.Name != "good" {
			t.Errorf("tail %q: got %v, %v", tail, got, ok)
		}
		if err := s.Put("key", record{"next"}); err != nil {
			t.Fatal(err)
		}
		if got, _ := open(t, dir).Get("key"); got.Name != "next" {
			t.Errorf("tail %q, and then another version: got %v", tail, got)
		}
	}
}

// TestFailedWrite checks that after a failed write the record is unchanged in memory, and can be written again.
func TestFailedWrite(t *testing.T) {
	dir := t.TempDir()
	s, file := open(t, dir), filepath.Join(dir, "key.json")
	if err := s.Put("key", record{"old"}); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := s.Put("key", record{"failed"}); err == nil {
		t.Error("a version was appended to nothing")
	}
	if got, _ := s.Get("key"); got.Name != "old" {
		t.Errorf("in memory: %v", got)
	}
	if err := s.Put("key", record{"new"}); err != nil {
		t.Fatal(err)
	}
	if got, ok := open(t, dir).Get("key"); !ok || got.Name != "new" {
		t.Errorf("on disk: %v", got)
	}
}

// TestWritersTogether checks that memory and disk agree after many goroutines have written the same records.
func TestWritersTogether(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	var writers sync.WaitGroup
	for w := range 8 {
		writers.Go(func() {
			for i := range 50 {
				key := fmt.Sprint("key", i%5)
				if err := s.Put(key, record{fmt.Sprintf("%d by %d", i, w)}); err != nil {
					t.Error(err)
				}
				if i%10 == w {
					if err := s.Delete(key); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	writers.Wait()
	if diff := cmp.Diff(s.All(), open(t, dir).All()); diff != "" {
		t.Errorf("records (-memory +disk):\n%s", diff)
	}
}

// TestSyncLater checks that a record is readable from disk before it is synced, and that all are synced in time.
func TestSyncLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		s := open(t, dir)
		put := func(key string) {
			t.Helper()
			if err := s.Put(key, record{key}); err != nil {
				t.Fatal(err)
			}
		}
		unsynced := func() int {
			s.mu.Lock()
			defer s.mu.Unlock()
			return len(s.unsynced)
		}
		put("before")
		if diff := cmp.Diff(s.All(), open(t, dir).All()); diff != "" {
			t.Errorf("records (-memory +disk):\n%s", diff)
		}
		reports, end := syncLater(s)
		time.Sleep(syncDelay)
		synctest.Wait()
		if n := unsynced(); n != 0 {
			t.Errorf("%d records are not synced", n)
		}
		put("gone")
		if err := s.Delete("gone"); err != nil {
			t.Fatal(err)
		}
		put("last")
		if n := unsynced(); n != 2 {
			t.Errorf("%d records are to be synced, want 2", n)
		}
		end()
		if n := unsynced(); n != 0 || len(reports()) != 0 {
			t.Errorf("%d records are not synced at the end, reports %v", n, reports())
		}
	})
}

// TestFirstVersion checks that there is a whole record or none if a process ends at any byte of the first write.
func TestFirstVersion(t *testing.T) {
	dir := t.TempDir()
	reopen := func() *Store[record] { return open(t, dir) }
	if err := reopen().Put("key", record{"first"}); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "key.json")
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for n := range len(content) + 1 {
		if err := os.WriteFile(file, content[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		s := reopen()
		got, ok := s.Get("key")
		if whole := n >= len(content)-1; ok != whole || whole && got.Name != "first" { // without the final newline
			t.Errorf("%d of %d bytes: got %v, %v", n, len(content), got, ok)
		}
		files, err := filepath.Glob(filepath.Join(dir, "*"))
		if n == 0 && (err != nil || len(files) != 0) {
			t.Errorf("without content: files %v, error %v", files, err)
		}
		if err := s.Put("key", record{"next"}); err != nil {
			t.Fatal(err)
		}
		if got, _ := reopen().Get("key"); got.Name != "next" {
			t.Errorf("%d of %d bytes, and then another version: got %v", n, len(content), got)
		}
	}
}

// TestFailedFirstWrite checks that there is no record after a failed first write, and that what is left of the file
// doesn't disturb the next write.
func TestFailedFirstWrite(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	file := filepath.Join(dir, "key.json")
	if err := os.Mkdir(file, 0o700); err != nil { // makes the write fail
		t.Fatal(err)
	}
	if err := s.Put("key", record{"failed"}); err == nil {
		t.Error("a directory was written to")
	}
	if _, ok := s.Get("key"); ok {
		t.Error("a record that was not written is in memory")
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte("left over by a write that has failed, and longer than what comes"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := s.Put("key", record{"new"}); err != nil {
		t.Fatal(err)
	}
	if got, _ := open(t, dir).Get("key"); got.Name != "new" {
		t.Errorf("on disk: %v", got)
	}
}

func TestLock(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "state")
	lock, err := Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(dir); err == nil || !strings.Contains(err.Error(), "another daemon") {
		t.Errorf("locked twice: %v", err)
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	lock, err = Lock(dir)
	if err != nil {
		t.Fatal(err)
	}
	lock.Close()
}

// FuzzVersions reads files with any data after a valid version. If the data is one whole version, that must be the
// result. If it has no whole version, the valid one must be.
func FuzzVersions(f *testing.F) {
	for _, tail := range []string{"", "{\"Name\":\"next\"}\n", "{\"Na", "\x00\x00", "{\"Name\":1}", "null"} {
		f.Add([]byte(tail))
	}
	const good = "{\"Name\":\"good\"}\n"
	f.Fuzz(func(t *testing.T, tail []byte) {
		last, size, err := lastVersion[record](io.MultiReader(strings.NewReader(good), bytes.NewReader(tail)))
		var next record
		whole := json.Unmarshal(tail, &next) == nil
		switch {
		case whole && (err != nil || last != next):
			t.Errorf("%q: got %+v, %v", tail, last, err)
		case !bytes.ContainsAny(tail, "}l") && last.Name != "good": // a version ends with "}" or is null
			t.Errorf("%q: got %+v, %v, want the version before", tail, last, err)
		case err == nil && size != maxFile && size > len(good)+len(tail):
			t.Errorf("%q: a size of %d", tail, size)
		}
	})
}

// TestGroups checks that the index follows every way in which a record comes, changes or goes.
func TestGroups(t *testing.T) {
	dir := t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Open[string](dir, slog.New(slog.DiscardHandler))
	must(err)
	assertGroup := func(when, name string, want ...string) {
		t.Helper()
		if got := slices.Sorted(slices.Values(s.Group(name))); !slices.Equal(got, want) {
			t.Errorf("%s: group %s has %v, want %v", when, name, got, want)
		}
	}
	must(s.Put("1", "ant"))
	s.GroupBy(func(word string) string { return word[:1] })
	must(s.Put("2", "ape"))
	must(s.Put("2", "asp"))
	assertGroup("after the first writes", "a", "ant", "asp")

	must(s.Change("1", func(string) string { return "bee" }))
	assertGroup("after a move", "a", "asp")
	assertGroup("after a move", "b", "bee")

	must(os.RemoveAll(dir))
	if err := s.Put("1", "cat"); err == nil {
		t.Fatal("Put has succeeded without a directory")
	}
	if _, err := s.Keep("2", "bat"); err == nil {
		t.Fatal("Keep has succeeded without a directory")
	}
	assertGroup("on a broken disk", "b", "bat", "bee")
	assertGroup("on a broken disk", "c")

	must(s.Delete("1"))
	must(s.Delete("2"))
	if len(s.groups) > 0 {
		t.Errorf("the empty store has the groups %v", s.groups)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// A user deletes a pod with rm, which takes no lock. A daemon that is annotating the pod must not bring it back.
func TestAnnotatePodLeavesADeletedPodDeleted(t *testing.T) {
	for name, remove := range map[string]func(t *testing.T, path string) error{
		"before the file is read": func(_ *testing.T, path string) error { return os.Remove(path) },
		"after the file is read":  removeWhenRead,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			put(t, dir, "web.yaml", podYAML)
			err := open(t, dir).AnnotatePod(t.Context(), "ns", "web", "u1", "b", func(string) (string, error) {
				return "2", remove(t, filepath.Join(dir, "web.yaml"))
			})
			if !apierrors.IsNotFound(err) {
				t.Errorf("got error %v, want that of a pod that does not exist", err)
			}
			assertFiles(t, dir, lockName)
		})
	}
}

// removeWhenRead replaces a file by a named pipe with podYAML, which is deleted before its reader gets to the end.
func removeWhenRead(t *testing.T, path string) error {
	err := errors.Join(os.Remove(path), unix.Mkfifo(path, 0o644))
	if err != nil {
		return err
	}
	var writer sync.WaitGroup
	t.Cleanup(writer.Wait)
	writer.Go(func() {
		pipe, err := os.OpenFile(path, os.O_WRONLY, 0) // waits for the reader
		if err == nil {
			_, err = pipe.WriteString(podYAML)
			err = errors.Join(err, os.Remove(path), pipe.Close())
		}
		if err != nil {
			t.Error(err)
		}
	})
	return nil
}

func TestAnnotatePodKeepsTheModeAndLeavesNoOtherFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "web.yaml")
	put(t, dir, "web.yaml", podYAML)
	if err := os.Chmod(path, 0o660); err != nil {
		t.Fatal(err)
	}
	err := open(t, dir).AnnotatePod(t.Context(), "ns", "web", "u1", "b", func(string) (string, error) { return "2", nil })
	if err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode() != 0o660 {
		t.Errorf("the file has mode %v, want -rw-rw----", info.Mode())
	}
	assertFiles(t, dir, lockName, "web.yaml")
}

func assertFiles(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range entries {
		got = append(got, e.Name())
	}
	if !slices.Equal(got, want) {
		t.Errorf("the directory has %q, want %q", got, want)
	}
}

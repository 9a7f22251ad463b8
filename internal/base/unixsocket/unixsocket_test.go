// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package unixsocket

import (
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestCloseRemovesOnlyOwnSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	ours, err := ListenFor(path, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	ours.Close()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("our socket after Close: %v, want none", err)
	}

	if ours, err = ListenFor(path, slog.Default()); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	theirs, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	ours.Close()
	if _, err := os.Lstat(path); err != nil {
		t.Errorf("another program's socket after Close: %v", err)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package directory

import (
	"path/filepath"
	"testing"
)

func TestControllerSocketIsFoundFromAnyDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	d := open(t, dir)
	for socket, want := range map[string]string{"": "", "@abstract": "@abstract", "relative.sock": filepath.Join(dir, "relative.sock")} {
		if err := d.PublishControllerSocket("", socket); err != nil {
			t.Fatal(err)
		}
		if got := d.ControllerSocket("node1"); got != want {
			t.Errorf("socket %q: got %q, want %q", socket, got, want)
		}
	}
}

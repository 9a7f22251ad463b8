// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package portlimit

import (
	"encoding/json"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"testing"
)

// TestUpdateVersion checks that the limit follows an upgrade, and survives a stale socket and a bad reply.
func TestUpdateVersion(t *testing.T) {
	t.Chdir(t.TempDir()) // a socket's path must be short
	if err := os.Mkdir("ovn-ic", 0o700); err != nil {
		t.Fatal(err)
	}
	listen := func(name string) *net.UnixListener {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join("ovn-ic", name)})
		if err != nil {
			t.Fatal(err)
		}
		l.SetUnlinkOnClose(false)
		return l
	}
	listen("ovn-controller.1.ctl").Close()
	running := listen("ovn-controller.2.ctl")
	defer running.Close()
	g := New(Config{OVSDB: "unix:openvswitch/db.sock", Log: slog.New(slog.DiscardHandler)})
	for _, step := range []struct {
		reply string
		ports int
	}{
		{"ovn-controller 23.03.1\nOpen vSwitch Library 3.1.0\n", 310},
		{"something else", 310},
		{"ovn-controller 24.09.1\nOpen vSwitch Library 3.4.0\n", 281},
		{"ovn-controller 26.03.1-5.fc44\nOpen vSwitch Library 3.7.0\n", 211},
		{"ovn-controller 25.03.0-73.el9fdp\nOpen vSwitch Library 3.5.0\n", 251},
		{"ovn-controller 26.03.10-1.el10\nOpen vSwitch Library 3.7.0\n", 207},
	} {
		go func() {
			conn, err := running.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			if json.NewDecoder(conn).Decode(new(any)) == nil {
				_ = json.NewEncoder(conn).Encode(map[string]any{"id": 0, "error": nil, "result": step.reply})
			}
		}()
		err := g.updateLimitFromOVNVersion(t.Context())
		if got := g.limit.Load().ports; got != step.ports {
			t.Errorf("after %q: limit = %d (%v), want %d", step.reply, got, err, step.ports)
		}
	}
}

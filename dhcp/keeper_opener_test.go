// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcp

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// TestExists: a network namespace is gone if its path is missing or leads to another one, or if the machine
// was restarted since. It is not gone just because this process can't see the directory of its path.
func TestExists(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "run/netns"), 0o755); err != nil {
		t.Fatal(err)
	}
	there := filepath.Join(root, "run/netns/there")
	if err := os.WriteFile(there, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	opener := kernelOpener{boot: "now", root: root}
	netnsID, err := opener.netnsID("/run/netns/there", nil)
	if err != nil {
		t.Fatal(err)
	}
	k := &Keeper{opener: opener}
	for name, test := range map[string]struct {
		netns, netnsID string
		want           bool
	}{
		"there":                      {"/run/netns/there", netnsID, true},
		"another one":                {"/run/netns/there", netnsID + "0", false},
		"gone":                       {"/run/netns/gone", netnsID, false},
		"its process is gone":        {"/proc/7/ns/net", netnsID, false},
		"directory not seen":         {"/var/run/netns/there", netnsID, true},
		"another boot":               {"/run/netns/there", strings.Replace(netnsID, "now", "then", 1), false},
		"another boot, not seen":     {"/var/run/netns/there", strings.Replace(netnsID, "now", "then", 1), false},
		"the process's own":          {"", "now", true},
		"the process's own, by then": {"", "then", false},
	} {
		r := leaseRecord{Client: storedClient{Netns: test.netns, NetnsID: test.netnsID}}
		if got := k.netnsExists(r); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
		if _, err := opener.open(storedClient{Netns: test.netns, NetnsID: test.netnsID, IfName: "none"}, leasedIP); name == "directory not seen" && errors.Is(err, errGone) {
			t.Errorf("%s: %v", name, err)
		}
	}
	cfg := KeeperConfig{Dir: t.TempDir(), Root: filepath.Join(root, "none"), Log: slog.New(slog.DiscardHandler)}
	if _, err := NewKeeper(cfg); err == nil || !strings.Contains(err.Error(), cfg.Root) {
		t.Errorf("a Keeper without its root directory: %v", err)
	}
}

func TestReleaseAfterMACChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		present := net.HardwareAddr{0x02, 0, 0, 0, 1, 2}
		changed := withHardwareAddr(new(granted(nil)), net.HardwareAddr{0x02, 0, 0, 0, 1, 1})
		stored, err := json.Marshal(withHardwareAddr(changed, present))
		if err != nil {
			t.Fatal(err)
		}
		var lease Lease
		if err := json.Unmarshal(stored, &lease); err != nil {
			t.Fatal(err)
		}
		w := newWire(t, func(s sent) [][]byte { return arp(s, serverIP) })
		if err := release(t.Context(), w, lease, present); err != nil {
			t.Fatal(err)
		}
		source := net.HardwareAddr(w.sent[1].frame[6:12])
		chaddr := w.sent[1].dhcp.ClientHWAddr
		if !bytes.Equal(chaddr, clientHW) || !bytes.Equal(source, present) {
			t.Errorf("RELEASE for %s from %s, want one for %s from %s", chaddr, source, clientHW, present)
		}
	})
}

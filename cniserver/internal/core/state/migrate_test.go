// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/recording"
)

func recordedAttachments(t *testing.T, format int) []Attachment {
	return recording.Values[Attachment](t, format, "state/attachments/*", "*/state/attachments/*")
}

// No recording has a network with allowDHCPServer, so this test adds the field that those formats wrote for one.
func TestOpenMigratesRouterOfFormat3(t *testing.T) {
	for format := 1; format <= 3; format++ {
		all := recordedAttachments(t, format)
		guest := all[slices.IndexFunc(all, func(a Attachment) bool { return a.Watched != nil })]
		guest.Watched.AllowDHCPServer = true
		text, err := json.Marshal(guest)
		if err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		file := filepath.Join(dir, guest.Key()+".json")
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := Open(dir, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if a, _ := s.Get(guest.Key()); !a.HasRole(podnet.RoleDHCPServer) || a.RouterKnown {
			t.Errorf("format %d: Router = %t, RouterKnown = %t; want true, false", format, a.Router, a.RouterKnown)
		}
		if now, err := os.ReadFile(file); err != nil || string(now) != string(text) {
			t.Errorf("format %d: Open has changed the file to %s, %v", format, now, err)
		}
	}
}

func TestMigrateLeavesOtherRecordsAlone(t *testing.T) {
	for format := 1; format <= recording.Latest; format++ {
		want := recordedAttachments(t, format)
		for i, a := range recordedAttachments(t, format) {
			a = Migrate(a)
			if !reflect.DeepEqual(a, want[i]) {
				t.Errorf("format %d: the record %s has changed", format, a.Key())
			}
			if format <= 3 && !(a.MaySpeakForOtherClients() && a.MayAnswerRelays()) {
				t.Errorf("format %d: the record %s has lost a relay's rights", format, a.Key())
			}
		}
	}
}

// TestLastFormatsOfRecords checks the formats that migrate.go names against the recordings.
func TestLastFormatsOfRecords(t *testing.T) {
	recorded := func(format int) []Attachment { return recordedAttachments(t, format) }
	for name, test := range map[string]struct {
		last int
		is   func(Attachment) bool
	}{
		"no SandboxKey":           {2, func(a Attachment) bool { return a.SandboxKey == "" }},
		"relay's rights":          {3, Attachment.hasRelayRightsOfFormat3},
		"Chooses only in Watched": {3, func(a Attachment) bool { return a.GuestSetsIPv4() && a.MayChooseAddress() && !a.Chooses }},
		"no Limits":               {5, func(a Attachment) bool { return a.Limits == nil }},
		"no RelayNextHop":         {5, func(a Attachment) bool { return a.Segment().IsRouted() && !a.RelayNextHop.IsValid() }},
		"no GuestIdentity": {5, func(a Attachment) bool {
			return a.GuestAsksServer() && a.SourceVM == "" && a.Discovered != nil && a.Discovered.GuestIdentity == ""
		}},
		"no Announced": {6, func(a Attachment) bool { return a.IsLive() && !a.IsVM() && a.Announced == nil }},
	} {
		if got := recording.LastFormatWith(recorded, test.is); got != test.last {
			t.Errorf("%s: the last format is %d, want %d", name, got, test.last)
		}
	}
}

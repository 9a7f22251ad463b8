// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package sriov

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const pf = "0000:3b:00.0"

func TestChoose(t *testing.T) {
	free, managed, unknown := Operator{}, Operator{Manages: true}, Operator{Unknown: errors.New("permission denied")}
	for _, test := range []struct {
		name     string
		operator Operator
		setting  string
		allow    bool
		way      state.Way
		reason   string
	}{
		{"no operator", free, "", false, state.WayHandoff, "doesn't manage physical function " + pf},
		{"no operator, auto", free, podnet.BorrowAuto, false, state.WayHandoff, "doesn't manage"},
		{"no operator, always", free, podnet.BorrowAlways, false, state.WayHandoff, "doesn't manage"},
		{"no operator, never", free, podnet.BorrowNever, true, state.WayNodePort, "ipam.borrowVF is never"},
		{"operator", managed, "", false, state.WayNodePort, "manages physical function " + pf},
		{"operator, only the flag", managed, podnet.BorrowAuto, true, state.WayNodePort, "manages"},
		{"operator, only the network", managed, podnet.BorrowAlways, false, state.WayNodePort, AllowFlag},
		{"operator, flag and network", managed, podnet.BorrowAlways, true, state.WayHandoff, "ipam.borrowVF is always"},
		{"unknown", unknown, "", false, state.WayNodePort, "permission denied"},
		{"unknown, only the network", unknown, podnet.BorrowAlways, false, state.WayNodePort, AllowFlag},
		{"unknown, flag and network", unknown, podnet.BorrowAlways, true, state.WayHandoff, "ipam.borrowVF is always"},
	} {
		got := ChooseDHCPPath(PathInput{Kind: state.GuestDHCP, Setting: test.setting, PF: pf, Operator: test.operator, AllowManaged: test.allow})
		if got.Way != test.way || !strings.Contains(got.Reason, test.reason) {
			t.Errorf("%s: got %q, want way %q and a reason with %q", test.name, got, test.way, test.reason)
		}
	}
}

func TestChooseBorrowsOnlyForDiscovery(t *testing.T) {
	for _, test := range []struct {
		kind      state.AddressKind
		migrating bool
		want      state.Way
	}{
		{state.GuestOVN, false, state.WayNodePort},
		{state.Static, false, ""},
		{state.GuestDHCP, true, ""},
		{state.GuestOVN, true, ""},
		{state.NoIPv4, false, ""},
	} {
		got := ChooseDHCPPath(PathInput{Kind: test.kind, Migrating: test.migrating, Setting: podnet.BorrowAlways, AllowManaged: true})
		if got.Way != test.want {
			t.Errorf("%+v: got way %q", test, got.Way)
		}
	}
}

func TestFindOperator(t *testing.T) {
	configs := func(names ...string) func(string) error {
		return func(root string) error {
			err := os.MkdirAll(filepath.Join(root, "etc/sriov-operator/pci"), 0o755)
			for _, name := range names {
				err = errors.Join(err, os.WriteFile(filepath.Join(root, "etc/sriov-operator/pci", name), nil, 0o644))
			}
			return err
		}
	}
	for _, test := range []struct {
		name             string
		setUp            func(root string) error
		manages, unknown bool
	}{
		{name: "never installed", setUp: func(root string) error { return os.Mkdir(filepath.Join(root, "etc"), 0o755) }},
		{name: "this function", setUp: configs("0000:18:00.0", pf), manages: true},
		{name: "another function", setUp: configs("0000:3b:00.1")},
		{name: "files deleted", setUp: configs(), unknown: true},
		{name: "host's root not visible", setUp: os.Remove, unknown: true},
		{name: "absolute link", setUp: func(root string) error { return os.Symlink("/no-such-etc", filepath.Join(root, "etc")) }, unknown: true},
	} {
		proc, root := t.TempDir(), t.TempDir()
		err := errors.Join(os.Mkdir(filepath.Join(proc, "1"), 0o755), os.Symlink(root, filepath.Join(proc, "1/root")), test.setUp(root))
		if err != nil {
			t.Fatal(err)
		}
		got := FindOperator(proc, pf)
		if got.Manages != test.manages || (got.Unknown != nil) != test.unknown {
			t.Errorf("%s: got %+v", test.name, got)
		}
	}
}

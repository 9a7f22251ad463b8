// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package main

import (
	"runtime/debug"
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

func TestMain(m *testing.M) { lab.Main(m, site.Fetch) }

// TestLearnCompletes checks that the product still writes the values that the part learn waits for.
func TestLearnCompletes(t *testing.T) {
	t.Chdir("../..")
	t.Setenv("GORACE", "atexit_sleep_ms=0")
	var args []string
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		args = append(args, "-race") // these packages are compiled already
	}
	b := &bench{bin: t.TempDir()}
	if err := site.Build(t.Context(), b.bin, args...); err != nil {
		t.Fatal(err)
	}
	if err := b.learnWith(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
}

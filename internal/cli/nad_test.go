// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"
)

func TestStatusReadsPluginList(t *testing.T) {
	out, err := printed(t, func() error {
		return runStatus(t.Context(), []string{"--problems", "--objects", "testdata/plugin-list"})
	})
	if err != nil || !strings.Contains(out, "web") {
		t.Errorf("status = %q, %v, want pod web", out, err)
	}
}

func TestTraceReadsNAD(t *testing.T) {
	for dir, want := range map[string]string{
		"plugin-list":    "lan on physical network physnet, VLAN 100",
		"trailing-comma": "invalid JSON at line 1, column 188",
		"vlan-key":       `unknown key "vlan": did you mean "vlanID"?`,
	} {
		none := t.TempDir() + "/none" // no daemon runs
		out, err := printed(t, func() error {
			return runTrace(t.Context(), []string{"pod", "default/web", "--objects", "testdata/" + dir, "--node-socket", none, "--controller-socket", none})
		})
		if !strings.Contains(out, want) {
			t.Errorf("%s: trace = %q, %v, want %q", dir, out, err, want)
		}
	}
}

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

func TestStatusNamesMistakes(t *testing.T) {
	selecting := func(selection string) string {
		return writeObjects(t, map[string]string{
			"pod.yaml": "{apiVersion: v1, kind: Pod, metadata: {name: web, uid: u1, annotations: {k8s.v1.cni.cncf.io/networks: '" + selection + "'}}}",
		})
	}
	for dir, want := range map[string]string{
		"testdata/vlan-key":            "did you mean",
		selecting("lna"):               "NetworkAttachmentDefinition default/lna",
		selecting(`[{"name":"lan",}]`): "invalid JSON at line 1, column 16",
	} {
		out, err := printed(t, func() error { return runStatus(t.Context(), []string{"-o", "json", "--objects", dir}) })
		if !strings.Contains(out, want) {
			t.Errorf("status = %q, %v, want %q", out, err, want)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"
)

func TestCaptureRejectsLimits(t *testing.T) {
	for flag, want := range map[string]string{"--duration=2h": "flag --duration: 2h0m0s", "-c0": "flag --count: 0"} {
		err := Run(t.Context(), Plugin, []string{"capture", "vm/db", "--objects", t.TempDir(), flag})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", flag, err, want)
		}
	}
}

func TestCaptureLeavesRoomForPorts(t *testing.T) {
	from, err := openDirectory(writeObjects(t, map[string]string{"web.yaml": podOnLAN}))
	if err != nil {
		t.Fatal(err)
	}
	pod, err := from.GetPod(t.Context(), "default", "web")
	if err != nil {
		t.Fatal(err)
	}
	var c captureCommand
	if err := c.completeRequest(t.Context(), from, resourceOfPod(pod), pod); err != nil || c.placeWidth != len("port default/lan") {
		t.Errorf("got the width %d and %v", c.placeWidth, err)
	}
}

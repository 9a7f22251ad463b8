// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestLogAndDumps checks what the daemons contribute to a bug report. test/cluster collects a whole bundle through kubelets.
func TestLogAndDumps(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	w.waitForLogLine("msg=starting", "command=node", `version="ovn-dhcp-ipam `)
	pod, netns := w.newPod("web", 0)
	mac, addr := resultAddresses(t, w.callCNI(0, w.Attach("ADD", pod, w.lan, netns)))
	w.waitForLogLine("level=INFO", "command=ADD", fmt.Sprintf("pod=default/web network=default/lan mac=%s address=%s", mac, addr))

	w.assertDumpHas("node", w.CNISocket(0), "physnet:", "Bridge br-int", "== Pod default/web", mac.String(), addr.Addr().String(),
		"count dhcp_rate", "In the kernel:\nnode: chain ")
	w.assertDumpHas("controller", w.ControllerSocket(0), "Logical_Switch_Port ", "ACL ", fmt.Sprintf("%s %s", mac, addr.Addr()))

	failing, _ := w.newPod("failing", 0)
	if _, err := w.CNI(t.Context(), 0, w.Attach("ADD", failing, w.lan, netns+"-missing")); err == nil {
		t.Fatal("an ADD without a network namespace has succeeded")
	}
	w.waitForLogLine("level=WARN", "command=ADD", "pod=default/failing network=default/lan")
}

func (w *world) assertDumpHas(daemon, socket string, texts ...string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	defer cancel()
	dump, err := exec.CommandContext(ctx, w.binary("ovn-dhcp-ipam"), "dump", daemon, "--socket", socket).CombinedOutput()
	for _, text := range texts {
		if err != nil || !strings.Contains(string(dump), text) {
			w.t.Fatalf("the dump of the %s lacks %q (%v):\n%s", daemon, text, err, dump)
		}
	}
}

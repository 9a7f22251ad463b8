// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
)

// testTraceNetworkWithoutPods checks a layer2 network that has had no pod yet, so that no node can ask the DHCP server.
func (w *world) testTraceNetworkWithoutPods() {
	w.t.Helper()
	w.waitForNetworkVerdicts("lan", "ok ok")
	w.waitForReport(0, w.traceNetworkArgs("lan"), "10.1.192.1", "1442", "start a pod on the network")
}

// testTraceNetworkAfterPods checks a layer2 network that has had pods on both nodes, of which the first is the gateway
// node.
func (w *world) testTraceNetworkAfterPods() {
	w.t.Helper()
	w.setUplinkMTU(1, "under0", 1450)
	w.waitForNetworkVerdicts("lan", "ok failed")
	w.waitForReport(0, w.traceNetworkArgs("lan"), "10.2.0.2      1442", "10.2.0.2      1392 (!)", "of the network behind it to 1458")
	w.setUplinkMTU(1, "under0", 1500)
}

func (w *world) setUplinkMTU(node int, device string, mtu int) {
	w.t.Helper()
	w.must(w.Lab.Nodes[node].Command(w.t.Context(), "ip", "link", "set", device, "mtu", fmt.Sprint(mtu)).Run())
}

func (w *world) traceNetworkArgs(name string, more ...string) []string {
	var sockets []string
	for i := range w.Lab.Nodes {
		sockets = append(sockets, w.CNISocket(i))
	}
	args := []string{"trace", "network", name, w.sourceFlag, "--controller-socket", w.ControllerSocket(0), "--node-socket", strings.Join(sockets, ",")}
	return append(args, more...)
}

func (w *world) traceNetworkCommand(name string, more ...string) *exec.Cmd {
	return w.Lab.Nodes[0].Command(w.t.Context(), w.binary("ovn-dhcp-ipam"), w.traceNetworkArgs(name, more...)...)
}

// waitForNetworkVerdicts waits until "trace network" has these verdicts for the nodes, and the exit status that follows
// from them.
func (w *world) waitForNetworkVerdicts(name, verdicts string, more ...string) {
	w.t.Helper()
	w.eventually(func() string {
		out, failure := w.traceNetworkCommand(name, append(more, "-o", "json")...).Output()
		var report struct {
			Nodes []struct{ Verdict assess.Verdict }
		}
		err := json.Unmarshal(out, &report)
		var got []string
		for _, node := range report.Nodes {
			got = append(got, string(node.Verdict))
		}
		if strings.Join(got, " ") != verdicts || (failure != nil) != strings.Contains(verdicts, "failed") {
			return fmt.Sprintf("want %s: %v, %v:\n%s", verdicts, failure, err, out)
		}
		return ""
	})
}

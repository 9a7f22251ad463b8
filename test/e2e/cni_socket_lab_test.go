//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestSocket has other programs than the plugin use the node daemon's socket, which must refuse bad requests.
func TestSocket(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{NodeArgs: metricsArgs})
	status := w.lanWith(map[string]any{"cniVersion": "1.1.0"}).Conf()
	w.waitForStatusOK(status)

	// The socket's mode lets all users connect. The plugin is copied to where all users can run it.
	dir := filepath.Join(w.Lab.Nodes[0].Dir, "cni")
	program, err := os.ReadFile(w.binary("ovn-k8s-cni-overlay"))
	w.must(err)
	w.must(os.WriteFile(filepath.Join(dir, w.PluginType()), program, 0o755))
	w.must(os.Chmod(filepath.Dir(w.CNISocket(0)), 0o755))
	w.must(os.Chmod(w.CNISocket(0), 0o666))
	for user, want := range map[string]string{"0": "", "65534": "does not answer"} {
		cmd := w.Lab.Nodes[0].Command(t.Context(), "setpriv", "--reuid", user, "--regid", user, "--clear-groups", "/run/cni/"+w.PluginType())
		cmd.Env = append(cmd.Env, "CNI_COMMAND=STATUS", "CNI_PATH=/", "GORACE=atexit_sleep_ms=0")
		cmd.Stdin = bytes.NewReader(status)
		out, err := cmd.CombinedOutput()
		if (err == nil) != (want == "") || !strings.Contains(string(out), want) {
			t.Errorf("STATUS by user %s: %v: %s", user, err, out)
		}
	}
	if !strings.Contains(w.Logs(), "only root may call") {
		t.Error("the log does not tell of the call that was refused")
	}

	// One request is too large, and another one never ends.
	large := w.dial()
	_, err = large.Write([]byte("POST / HTTP/1.1\r\nHost: dummy\r\nContent-Length: 8000000\r\n\r\n\"" + strings.Repeat("a", 5<<20)))
	t.Logf("write of a large request: %v", err) // the server need not read it all
	w.assertAnswer(large, "too large")
	slow := w.dial()
	_, err = slow.Write([]byte("POST / HTTP/1.1\r\nHost: dummy\r\nContent-Length: 100\r\n\r\n{"))
	w.must(err)
	w.assertAnswer(slow, "timeout")
	w.testWaitingADDs()
}

// testWaitingADDs makes more ADDs than the daemon works on at once. None of them gets beyond its first step.
func (w *world) testWaitingADDs() {
	w.t.Helper()
	netns := w.addNetns("busy")
	var calls []site.Call
	for i := range 70 {
		pod := w.Pod("default", fmt.Sprint("busy-", i), 0, fmt.Sprint("uid-busy-", i))
		w.must(w.PutPod(pod))
		call := w.Attach("ADD", pod, w.lan, netns)
		call.ContainerID = pod.Name
		call.IfName = fmt.Sprint("net", i)
		calls = append(calls, call)
	}
	thaw := w.freezeObjects()
	defer thaw()
	for _, call := range calls {
		defer w.post(call).Close()
	}
	w.waitForNonzeroMetrics("ovn_dhcp_ipam_node_waiting_adds")
}

// assertAnswer reads an answer, which must contain a text.
func (w *world) assertAnswer(conn *net.UnixConn, text string) {
	w.t.Helper()
	answer := make([]byte, 4096)
	n, err := conn.Read(answer)
	if !strings.Contains(string(answer[:n]), text) {
		w.t.Errorf("got %q (%v), want %q", answer[:n], err, text)
	}
	w.must(conn.Close())
}

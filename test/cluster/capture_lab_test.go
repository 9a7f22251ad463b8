//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"fmt"
	"strings"
	"testing"
)

// testCapture runs the plugin's capture through the exec of kubelet and containerd. pod is on the network.
func testCapture(t *testing.T, checkout string, pod attached) {
	// The script starts a capture in the background, and waits until it has seen a ping of the pod.
	start := fmt.Sprintf(`
		cd %s
		rm -f out
		control %s/bin/kubectl-ovn_dhcp capture pod/%s --all-frames -w frames.pcapng >out 2>&1 &
		until grep -qs 'to uplink .*EchoReply' out; do
			kill -0 $! || { cat out; exit 1; }
			phys ping -c 1 -W 1 %s >/dev/null || true
			sleep 0.5
		done
		`, t.TempDir(), checkout, pod.name, pod.address)
	relays := "node " + pod.node + ` busybox ps | grep -c '[ ]ask --plugin-type' || true`

	out := shell(t, start+`
		kill -TERM $!
		wait $! || { cat out; exit 1; }
		cat out
		tshark -n -r - -Y icmp.type==0 -T fields -e frame.interface_name -e ip.src <frames.pcapng`)
	for _, want := range []string{"captured, none missed", pod.node + " port demo/lan\t" + pod.address, "\n" + pod.node + " uplink "} {
		if !strings.Contains(out, want) {
			t.Errorf("the capture and tshark don't say %q:\n%s", want, out)
		}
	}

	if running := shell(t, start+relays+"\nkill -KILL $!\nwait $! || true"); strings.HasPrefix(running, "0") {
		t.Fatal("the node has no process that relays the capture")
	}
	eventually(t, func() string {
		left := shell(t, relays)
		log := shell(t, "kubectl -n ovn-dhcp-ipam logs --tail -1 -c node -l app.kubernetes.io/name=ovn-dhcp-ipam-node")
		if ended := strings.Count(log, "a capture has ended"); left != "0" || ended != 2 {
			return fmt.Sprintf("after the client was killed, %s processes are left, and %d of 2 captures have ended", left, ended)
		}
		return ""
	})
}

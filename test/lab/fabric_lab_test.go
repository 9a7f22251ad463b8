// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package lab

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// TestLeafCatchesUp moves a quiet host away from a leaf that is cut off. Afterwards that leaf must not take it for its own.
func TestLeafCatchesUp(t *testing.T) {
	t.Parallel()
	const mac, addr = "02:70:00:00:00:01", "10.1.192.21"
	ctx := t.Context()
	l := New(t, Options{Nodes: 2, Fabric: FabricSwallowing})
	stable, lost := l.Nodes[0], l.Nodes[1]
	eventuallyRun := func(command func() *exec.Cmd) { poll.Eventually(t, func() error { return run(command()) }) }
	setCable := func(state, portState string) {
		eventuallyRun(func() *exec.Cmd { return l.InPhys(ctx, "ip", "link", "set", lost.Name, state) })
		poll.Eventually(t, poll.True("the leaf's port to be "+portState, func() bool {
			out, err := l.fabric.ns.command(ctx, "bridge", "link", "show", "dev", lost.Name+"-spine").Output()
			return err == nil && strings.Contains(string(out), portState)
		}))
	}
	pingAs := func(on *Node, mac, addr, peer string) {
		const script = `echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6
			echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore
			ip link show host || ip link add host type veth peer name host-port
			ip address flush dev host
			ip link set host-port up
			ip link set host address $1 up
			ip address add $2/24 dev host`
		eventuallyRun(func() *exec.Cmd { return on.Command(ctx, "sh", "-ec", script, "sh", mac, addr) })
		if _, err := on.Vsctl(ctx, "--may-exist", "add-port", "br-ex", "host-port"); err != nil {
			t.Fatal(err)
		}
		eventuallyRun(func() *exec.Cmd { return on.Command(ctx, "ping", "-c1", "-W1", "-I", "host", peer) })
	}

	pingAs(lost, mac, addr, l.Phys.Gateway.String())
	setCable("down", "disabled")
	pingAs(stable, mac, addr, l.Phys.Gateway.String())
	setCable("up", "forwarding")
	pingAs(lost, "02:70:00:00:00:02", "10.1.192.22", addr)
}

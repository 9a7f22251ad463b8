//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"slices"
	"syscall"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestQuietSuccessorsGetTheirTrafficBack returns a lost node whose pods have been made again on another. Until their DELs,
// the old pods can send, so the switch learns the successors' MAC addresses on the wrong port.
func TestQuietSuccessorsGetTheirTrafficBack(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	lost, other := w.Lab.Nodes[0], w.Lab.Nodes[1]
	calls := w.preparePods(40)
	w.callAtOnce("ADD", calls)
	w.must(w.StopNode(0, syscall.SIGKILL))
	w.must(lost.StopController())
	w.must(w.SignalControllerOf(0, 0, syscall.SIGSTOP))
	w.setUplink("down")

	var macs []net.HardwareAddr
	var addrs []string
	for i := range calls {
		name := fmt.Sprint("web", i)
		w.must(w.Delete("pod", "default", name))
		successor := w.Pod("default", name, 1, "successor-of-"+name)
		w.must(w.PutPod(successor))
		netns := fmt.Sprint("new", i)
		call := w.Attach("ADD", successor, w.lan, w.addNetns(netns))
		w.runIn(netns, "sysctl", "-w", "net.ipv6.conf.default.disable_ipv6=1") // Router solicitations would correct the switch.
		mac, addr := resultAddresses(t, w.callCNI(1, call))
		macs = append(macs, mac)
		addrs = append(addrs, addr.Addr().String())
		// A router doesn't ask again for hours.
		w.must(runCommand(w.Lab.InPhys(t.Context(), "ip", "neighbor", "replace", addrs[i], "lladdr", mac.String(), "dev", w.Lab.Phys.Bridge)))
	}
	isOn := func(node *lab.Node) func(net.HardwareAddr) bool {
		return func(mac net.HardwareAddr) bool { return w.nodeOfMAC(mac) == node.Name }
	}

	w.setUplink("up")
	w.must(lost.StartController())
	for i := range calls {
		w.runIn(fmt.Sprint("sandbox-web", i), "ip", "neighbor", "flush", "all")
		_, _ = w.runPing(fmt.Sprint("sandbox-web", i), "-W0.1", []string{w.Lab.Phys.Gateway.String()}) // Only its ARP request matters.
	}
	w.eventually(func() string {
		if !slices.ContainsFunc(macs, isOn(lost)) {
			return "the returning node has sent nothing from the old pods' MAC addresses"
		}
		return ""
	})
	w.must(w.SignalControllerOf(0, 0, syscall.SIGCONT))
	w.must(w.StartNode(t.Context(), 0))
	w.callAtOnce("DEL", calls)
	w.eventually(func() string {
		if astray := slices.DeleteFunc(slices.Clone(macs), isOn(other)); len(astray) > 0 {
			return fmt.Sprintf("the switch doesn't send the traffic of %d pods to their node: %v", len(astray), astray)
		}
		return ""
	})
	for _, addr := range addrs {
		w.must(runCommand(w.Lab.InPhys(t.Context(), "ping", "-c1", "-w10", addr)))
	}
}

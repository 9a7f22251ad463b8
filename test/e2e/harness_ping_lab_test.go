//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/containernetworking/plugins/pkg/ns"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

// In this file, netns is the name of the network namespace to ping from, or physicalNetwork. args are further options of
// ping, followed by the target.

// physicalNetwork stands for the network namespace of the lab's physical network.
const physicalNetwork = ""

// assertPing asserts that the network works now: a single echo request must be answered. An ADD promises that for a
// pod's own address on the way to its gateway. It promises nothing for guests, other nodes, policies and later changes.
func (w *world) assertPing(netns string, args ...string) {
	w.t.Helper()
	w.must(w.checkPing(netns, args...))
}

// checkPing is assertPing for a goroutine other than the test's. A busy machine may take long to answer.
func (w *world) checkPing(netns string, args ...string) error {
	restore, err := w.extendNeighborResolution(netns)
	if err != nil {
		return err
	}
	_, err = w.runPing(netns, fmt.Sprint("-W", markerTimeout.Seconds()), args)
	return errors.Join(err, restore())
}

// waitForPing repeats an echo request until it is answered. It is for a network that is still changing.
func (w *world) waitForPing(netns string, args ...string) {
	w.t.Helper()
	poll.Eventually(w.t, func() error {
		// With -w, ping sends a request each second and accepts the reply to any of them.
		_, err := w.runPing(netns, "-w5", args)
		return err
	})
}

// checkNoPingReply sends one echo request, and returns an error if it is answered within a second. It also returns an
// error if ping could not send the request, because that says nothing about what the network drops.
func (w *world) checkNoPingReply(netns string, args ...string) error {
	out, err := w.runPing(netns, "-W1", args)
	if err == nil {
		return fmt.Errorf("ping %v got a reply: %s", args, out)
	}
	if !strings.Contains(out, "1 packets transmitted, 0 received") {
		return err
	}
	return nil
}

// runPing runs ping until the first reply. limit is the option that says how long to wait for it.
func (w *world) runPing(netns, limit string, args []string) (string, error) {
	args = append([]string{"-c1", limit}, args...)
	cmd := w.Lab.InPhys(w.t.Context(), "ping", args...)
	if netns != physicalNetwork {
		cmd = w.Lab.InNetns(w.t.Context(), netns, "ping", args...)
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return string(out), fmt.Errorf("%s: %w: %s", cmd, err, out)
	}
	return string(out), nil
}

// unfragmentedPing returns ping's arguments for one IP packet of a size.
func unfragmentedPing(to netip.Addr, size int) []string {
	headers := 28
	if to.Is6() {
		headers = 48
	}
	return []string{"-Mdo", fmt.Sprint("-s", size-headers), to.String()}
}

// extendNeighborResolution makes the kernel ask for a neighbor's MAC address for as long as a reply may take. By
// default, it discards the waiting packet after three seconds, and a busy machine can stall for that long.
func (w *world) extendNeighborResolution(netns string) (restore func() error, err error) {
	path := w.Lab.PhysNetns()
	if netns != physicalNetwork {
		path = w.Lab.NetnsPath(netns)
	}
	previous := map[string][]byte{}
	err = ns.WithNetNSPath(path, func(ns.NetNS) error {
		settings, err := filepath.Glob("/proc/sys/net/ipv[46]/neigh/*/mcast_solicit")
		if err != nil {
			return err
		}
		for _, setting := range settings {
			previous[setting], err = os.ReadFile(setting)
			if err != nil {
				return err
			}
			// The kernel sends one request a second.
			if err := os.WriteFile(setting, fmt.Append(nil, markerTimeout.Seconds()), 0); err != nil {
				return err
			}
		}
		return nil
	})
	restore = func() error {
		return ns.WithNetNSPath(path, func(ns.NetNS) error {
			var errs []error
			for setting, value := range previous {
				errs = append(errs, os.WriteFile(setting, value, 0))
			}
			return errors.Join(errs...)
		})
	}
	return restore, err
}

func (w *world) startPings(netns string, to netip.Addr) *lab.Pings {
	w.t.Helper()
	p, err := w.Lab.StartPings(w.t.Context(), netns, to)
	w.must(err)
	return p
}

// startSmallPings is startPings for a test that tolerates no loss.
func (w *world) startSmallPings(netns string, to netip.Addr) *lab.Pings {
	w.t.Helper()
	p, err := w.Lab.StartSmallPings(w.t.Context(), netns, to)
	w.must(err)
	return p
}

// startLosslessPings pings a target until stop is called. stop checks that no answer was lost, except while the machine
// or a switch stalled.
func (w *world) startLosslessPings(netns string, target netip.Addr) (stop func()) {
	w.t.Helper()
	p, err := w.Lab.StartSlowPings(w.t.Context(), netns, target)
	w.must(err)
	name := fmt.Sprintf("from %s to %s", cmp.Or(netns, "the physical network"), target)
	lost := w.waitForPingReplies(name, p, 1)
	return func() {
		w.t.Helper()
		w.assertPing(netns, target.String())
		lost += w.waitForPingReplies(name, p, 1)
		w.must(p.Stop())
		if lost > 0 {
			w.t.Errorf("%d pings %s were lost", lost, name)
		}
	}
}

// waitForPingReplies waits for a number of further answers to pings, and returns how many were lost since the last
// call.
func (w *world) waitForPingReplies(name string, p *lab.Pings, further int) (lost int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), waitTimeout)
	defer cancel()
	r, err := p.Result(ctx, further)
	w.must(err)
	w.t.Logf("pings %s: %v", name, r)
	return r.Lost
}

// waitForLostPings waits until several pings in a row get no reply.
func (w *world) waitForLostPings(netns string, args ...string) {
	w.t.Helper()
	w.eventually(func() string {
		if _, err := w.runPing(netns, "-w3", args); err == nil {
			return fmt.Sprintf("%s still reaches %v", netns, args)
		}
		return ""
	})
}

// waitForReachability waits until a pod reaches an address or, if want is false, doesn't reach it.
func (w *world) waitForReachability(p *dualPod, target netip.Addr, want bool) {
	w.t.Helper()
	if want {
		w.waitForPing(p.netns, target.String())
		return
	}
	poll.Eventually(w.t, func() error { return w.checkNoPingReply(p.netns, target.String()) })
}

// checkFirstPacket checks that the first packet of a pod reaches the gateway. The ADD must have resolved the gateway's MAC
// address. Otherwise, the kernel would hold the packet back and repeat its ARP request until OVN lets that pass.
func (w *world) checkFirstPacket(netns string) error {
	gateway := w.Lab.Phys.Gateway.String()
	neighbor, err := w.Lab.InNetns(w.t.Context(), netns, "ip", "neigh", "show", gateway, "dev", "net1").CombinedOutput()
	if err != nil {
		return fmt.Errorf("list neighbors: %w: %s", err, neighbor)
	}
	if !strings.Contains(string(neighbor), "lladdr") {
		return fmt.Errorf("the pod doesn't know its gateway's MAC address: %q", neighbor)
	}
	return w.checkPing(netns, gateway)
}

// pingInBackground pings once a second until the test ends, whatever the result.
func (w *world) pingInBackground(netns string, args ...string) {
	cmd := w.Lab.InNetns(w.t.Context(), netns, "ping", append([]string{"-q"}, args...)...)
	w.must(cmd.Start())
	w.t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test has killed it.
}

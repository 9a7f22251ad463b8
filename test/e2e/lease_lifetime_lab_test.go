//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
)

// TestAddressesEndWhileDaemonHangs freezes the node daemon for longer than a pod's leases of both families. What else the pod has
// put on its interface must be there again in the end.
func TestAddressesEndWhileDaemonHangs(t *testing.T) {
	t.Parallel()
	const leaseTime, second = 10 * time.Second, "10.1.192.9/24"
	w := newWorld(t, site.Options{NodeArgs: metricsArgs})
	kea, err := w.Lab.StartKea(t.Context(), leaseTime)
	w.must(err)
	w.leaseIPv6FromKea(leaseTime)
	p := w.startDualPod("web", 0, "lan")
	addr := netip.PrefixFrom(p.addr, 24)
	w.runIn(p.netns, "ip", "addr", "add", second, "dev", "net1")
	w.runIn(p.netns, "ip", "route", "add", "198.51.100.0/24", "via", w.Lab.Phys.Gateway.String(), "src", p.addr.String(), "table", "7")
	routes := func() string { return w.runIn(p.netns, "ip", "-4", "route", "show", "table", "all", "type", "unicast") }
	before := routes()
	w.waitForLifetimes(p.netns, 2, 1)
	w.eventually(func() string {
		if n := kea.Granted(p.addr); n < 4 {
			return fmt.Sprintf("the pod has had %d leases, which is too few to outlast the first", n)
		}
		return ""
	})
	w.assertNoEvent(p.pod, podevent.DHCPAddressRestored)
	w.assertListedLease("web", podnet.StateBound)

	w.must(w.SignalNode(0, syscall.SIGSTOP))
	w.waitForLifetimes(p.netns, 0, 0)
	if got := w.interfaceAddrs(p.netns); !slices.Equal(got, []string{second}) {
		t.Errorf("after its lease, the pod has %v, want only %s", got, second)
	}
	if got := w.runIn(p.netns, "ip", "-6", "addr", "show", "net1", "scope", "global"); strings.Contains(got, "inet6") {
		t.Errorf("after its lease, the pod has\n%s", got)
	}
	w.assertListedLease("web", status.LeaseUnknown)

	w.must(w.SignalNode(0, syscall.SIGCONT))
	w.waitForLifetimes(p.netns, 2, 1)
	w.eventually(func() string {
		if got := routes(); got != before || !slices.Equal(w.interfaceAddrs(p.netns), []string{addr.String(), second}) {
			return fmt.Sprintf("the pod has %v and the routes\n%s\nwant\n%s", w.interfaceAddrs(p.netns), got, before)
		}
		return ""
	})
	w.waitForPing(p.netns, w.Lab.Phys.Gateway.String())
	w.getFromNodeDaemon("/livez")
}

// TestValidLeasesOutlastDaemon stops, kills and upgrades the node daemon of a pod whose leases are far from their renewal.
func TestValidLeasesOutlastDaemon(t *testing.T) {
	t.Parallel()
	const leaseTime, mostOfIt = time.Hour, 3000
	w := newWorld(t, site.Options{Lab: lab.Options{LeaseTime: leaseTime}})
	w.leaseIPv6FromKea(leaseTime)
	p := w.startDualPod("web", 0, "lan")
	w.waitForLifetimes(p.netns, 2, mostOfIt)
	for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		w.must(w.StopNode(0, sig))
		w.waitForLifetimes(p.netns, 2, mostOfIt)
		w.waitForPing(p.netns, w.Lab.Phys.Gateway.String())
		w.assertListedLease("web", podnet.StateBound)
		for addr := range w.lifetimes(p.netns) { // An older daemon leaves the addresses permanent.
			w.runIn(p.netns, "ip", "addr", "change", addr, "dev", "net1", "valid_lft", "forever", "preferred_lft", "forever")
		}
		w.must(w.StartNode(t.Context(), 0))
		w.waitForLifetimes(p.netns, 2, mostOfIt)
	}
	for _, reason := range []string{podevent.DHCPAddressChanged, podevent.DHCPAddressRestored, podevent.DHCPLeaseLost} {
		w.assertNoEvent(p.pod, reason)
	}
}

// TestCNIDHCPAddressEndsWithoutDaemon kills the daemon of the CNI dhcp plugin for longer than a lease.
func TestCNIDHCPAddressEndsWithoutDaemon(t *testing.T) {
	t.Parallel()
	h := newCNIHost(t)
	kea, err := h.Lab.StartKea(t.Context(), 8*time.Second)
	h.must(err)
	h.start()
	netns := h.addNetns("web")
	result, err := h.call("ADD", h.conf("macvlan", "eth0", nil), netns)
	h.must(err)
	h.runIn(netns, "ip", "route", "add", "192.0.2.0/24", "via", h.Lab.Phys.Gateway.String())
	before := h.runIn(netns, "ip", "route")
	addr := netip.MustParseAddr(result.IPs[0].Address.IP.String())
	h.eventually(func() string {
		if n := kea.Granted(addr); n < 4 {
			return fmt.Sprintf("the pod has had %d leases, which is too few to outlast the first", n)
		}
		return ""
	})
	h.waitForLifetimes(netns, 1, 1)

	h.stop(syscall.SIGKILL)
	h.waitForLifetimes(netns, 0, 0)
	if got := h.interfaceAddrs(netns); len(got) > 0 {
		t.Errorf("after its lease, the pod has %v", got)
	}
	h.start()
	h.waitForLifetimes(netns, 1, 1)
	h.eventually(func() string { return cmp.Diff(before, h.runIn(netns, "ip", "route")) })
}

// leaseIPv6FromKea starts a DHCPv6 server, and makes the world's network use it.
func (w *world) leaseIPv6FromKea(leaseTime time.Duration) {
	w.t.Helper()
	w.changePhysAddr("add", routerPrefix6)
	_, err := w.Lab.StartKea6(w.t.Context(), routerPrefix6.Masked(), leaseTime)
	w.must(err)
	w.lan = w.lanWith(map[string]any{"ipam": map[string]any{"type": "dhcp", "ipv6": podnet.IPv6DHCP}})
	w.must(w.PutNetwork(w.lan))
}

var addressWithLifetime = regexp.MustCompile(`inet6? (\S+) .* valid_lft (\d+)sec`)

// lifetimes returns the seconds that are left of those of a pod's addresses that expire.
func (w *world) lifetimes(netns string) map[string]int {
	w.t.Helper()
	left := map[string]int{}
	for _, match := range addressWithLifetime.FindAllStringSubmatch(w.runIn(netns, "ip", "-o", "addr", "show", "net1"), -1) {
		left[match[1]], _ = strconv.Atoi(match[2])
	}
	return left
}

// waitForLifetimes waits until a number of a pod's addresses expire, none of them in less than some seconds.
func (w *world) waitForLifetimes(netns string, count, seconds int) {
	w.t.Helper()
	w.eventually(func() string {
		all := w.lifetimes(netns)
		for addr, left := range all {
			if left < seconds {
				return fmt.Sprintf("%s expires in %d seconds", addr, left)
			}
		}
		if len(all) != count {
			return fmt.Sprintf("want %d addresses that expire, got %v", count, all)
		}
		return ""
	})
}

// assertListedLease checks what status says about the lease of a pod on the first node.
func (w *world) assertListedLease(pod, want string) {
	w.t.Helper()
	if got := w.statusByPod(0)[pod]; got.Lease != want {
		w.t.Errorf("status calls the lease %s, want %s: %+v", got.Lease, want, got)
	}
}

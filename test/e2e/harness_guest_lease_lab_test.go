// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
)

func (w *world) waitForOverdueLease(v *vm) {
	w.t.Helper()
	time.Sleep(time.Until(w.leaseEnd(v)))
	w.waitForReport(v.node, []string{"status", w.sourceFlag, "-o", "json"}, podevent.DHCPLeaseOverdue, fmt.Sprintf("the lease of %s has ended", v.addr.Addr()))
}

// waitForRefusal waits until a node has learned that the server offers an address in place of a VM's present one.
func (w *world) waitForRefusal(pod *corev1.Pod, addr netip.Addr) {
	w.t.Helper()
	w.eventually(func() string {
		if e, _ := w.entry(pod, "default/lan"); e.DHCP.Renewal.Refusal.Offered != addr {
			return fmt.Sprintf("annotation entry %+v", e)
		}
		return ""
	})
}

// startOver makes a guest seem to leave its refused address: it sends a DISCOVER, and answers no ARP until its node has leased
// the address on offer. The guest keeps the old address configured, so that a test can try to send from it afterwards.
func (w *world) startOver(g *lab.Guest, pod *corev1.Pod, offered netip.Prefix) {
	w.t.Helper()
	const setting = " >/proc/sys/net/ipv4/conf/eth0/arp_ignore"
	w.runIn(g.Netns, "sh", "-c", "echo 8"+setting)
	w.send(w.openStation(g.Netns, "eth0", g.MAC, netip.Addr{}), broadcast, w.discoverFrame(g.MAC))
	w.eventually(func() string {
		if e, _ := w.entry(pod, "default/lan"); e.Leased() != offered {
			return fmt.Sprintf("annotation entry %+v", e)
		}
		return ""
	})
	w.runIn(g.Netns, "sh", "-c", "echo 0"+setting)
}

// bootStaticGuest starts a guest that has the ADD's address in its configuration, and sends nothing.
func (w *world) bootStaticGuest(v *vm) *lab.Guest {
	w.t.Helper()
	g := w.addGuest(v)
	w.must(g.LinkUp(w.t.Context()))
	w.runIn(g.Netns, "ip", "addr", "add", v.addr.String(), "dev", "eth0")
	return g
}

// leaseOnce runs a DHCP client that ends when it has a lease, which must be for the ADD's address.
func (w *world) leaseOnce(v *vm, g *lab.Guest, args ...string) {
	w.t.Helper()
	out := w.runIn(g.Netns, "busybox", slices.Concat(strings.Fields("udhcpc -fqn -t 60 -T 1 -s /bin/true"), args)...)
	if !strings.Contains(out, fmt.Sprintf("lease of %s ", v.addr.Addr())) {
		w.t.Fatalf("the guest didn't get %s: %s", v.addr, out)
	}
}

func (w *world) leaseEnd(v *vm) time.Time {
	e, _ := w.entry(v.pod, "default/lan")
	return e.DHCP.Expires
}

// outliveLeases waits until the VMs' present leases would have ended. They must have been renewed without a gap.
func (w *world) outliveLeases(vms ...*vm) {
	w.t.Helper()
	var last time.Time
	for _, v := range vms {
		if end := w.leaseEnd(v); end.After(last) {
			last = end
		}
	}
	time.Sleep(time.Until(last.Add(time.Second))) // The entry has whole seconds.
	for _, v := range vms {
		poll.Eventually(w.t, poll.True("a renewal for "+v.pod.Name, func() bool {
			end := w.leaseEnd(v)
			if end.IsZero() {
				w.t.Fatalf("%s has lost its address: %s", v.pod.Name, w.podEvents(v.pod))
			}
			return end.After(last)
		}))
		w.assertNoEvent(v.pod, podevent.DHCPLeaseLost)
	}
}

func (w *world) waitForRenewer(v *vm, who string) {
	w.t.Helper()
	w.waitForReport(v.node, []string{"status", w.sourceFlag, "-o", "json"}, fmt.Sprintf(`"renewedBy":%q`, who))
}

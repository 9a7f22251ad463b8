//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// startVMWithLeaseOf has Kea lose its leases, and starts a VM that gets an address which is taken. Kea skips an address whenever
// a DISCOVER is repeated, so the VM is given a lease beforehand.
func (w *world) startVMWithLeaseOf(kea *lab.Kea, taken netip.Prefix, name string) *vm {
	w.t.Helper()
	w.must(kea.LoseLeasesExcept(w.t.Context(), podnet.DeriveVMMAC("site", "default", name, "default/lan"), taken.Addr()))
	v := w.newVM(name, 0)
	if v.addr != taken {
		w.t.Fatalf("%s got %s, want %s", name, v.addr, taken)
	}
	return v
}

// TestVMGetsAddressOfSilentGuest leases VMs the address of a guest that answers no ARP, as if it were paused.
func TestVMGetsAddressOfSilentGuest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, site.Options{})
	kea, err := w.Lab.StartKea(t.Context(), time.Hour)
	w.must(err)
	holder := w.newVM("holder", 0)
	paused := w.bootGuestOnline(holder)
	w.waitForVMAddress(holder, podnet.StateBound, holder.addr)
	w.runIn(paused.Netns, "ip", "link", "set", "eth0", "arp", "off")
	declines := func() int { return strings.Count(kea.Log(), "DHCPDECLINE for addr ") }
	bootWithNextAddress := func(name string) {
		v := w.startVMWithLeaseOf(kea, holder.addr, name)
		g := w.addGuest(v)
		v.addr = w.waitForAddressOtherThan(v.pod, holder.addr.Addr())
		w.waitForPodEvent(v.pod, podevent.DHCPAddressChanged, holder.pod.Name)
		w.must(g.Start(t.Context()))
		w.waitForGuestReachable(g, v.addr)
		w.assertNoEvent(v.pod, podevent.DHCPRenewalEnded)
		worldNode{w, 0}.deleteLauncher(v, corev1.PodSucceeded)
	}
	bootWithNextAddress("second")

	// This guest asks for the address itself, and has bound before the rejection.
	early := w.newVM("early", 0)
	w.waitForVMAddress(early, podnet.StateOpen, early.addr)
	w.must(kea.LoseLeasesExcept(t.Context(), early.mac, holder.addr.Addr()))
	before := declines()
	g := w.startGuest(early)
	w.waitForDHCPEvent(g, holder.addr, "bound", 1)
	poll.Eventually(t, poll.True("the DECLINE for the bound guest", func() bool { return declines() > before }))
	w.must(g.Renew())
	w.waitForGuestReachable(g, w.waitForAddressOtherThan(early.pod, holder.addr.Addr()))
	worldNode{w, 0}.deleteLauncher(early, corev1.PodSucceeded)

	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	bootWithNextAddress("answered")

	if log := kea.Log(); strings.Contains(log, "DHCP4_DECLINE_LEASE_MISMATCH") {
		t.Errorf("a lease was declined twice, or by another client:\n%s", log)
	}
	w.runIn(paused.Netns, "ip", "link", "set", "eth0", "arp", "on")
	w.waitForGuestReachable(paused, holder.addr)
}

// TestReservationOfRunningGuestsAddress replaces the server by one that has only a running guest's address for a new VM.
func TestReservationOfRunningGuestsAddress(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newSiteWorld(t)
	w.startServer(lab.SiteConfig{Kind: lab.ServerKea})
	holder := w.newVM("holder", 0)
	running := w.bootGuestOnline(holder)
	w.waitForVMAddress(holder, podnet.StateBound, holder.addr)
	reserveFor := func(name, server string) {
		w.must(w.server.Stop(t.Context()))
		reserved := lab.Reservation{MAC: podnet.DeriveVMMAC("site", "default", name, "default/lan"), Addr: holder.addr.Addr()}
		w.startServer(lab.SiteConfig{Kind: server, NoPool: true, Reservations: []lab.Reservation{reserved}})
	}
	for i, test := range []struct{ server, answer string }{{lab.ServerKea, ""}, {lab.ServerDhcpd, ""}, {lab.ServerKea, podnet.AnswerOVN}} {
		name := fmt.Sprint("new", i)
		reserveFor(name, test.server)
		w.setIPAM(podnet.IPAM{Answer: test.answer})
		v := w.newVM(name, 0)
		w.startGuest(v)
		w.eventually(func() string {
			got := w.statusByPod(0)[v.pod.Name]
			isDeclined := test.answer == "" || strings.Contains(fmt.Sprintf("%+v", got), "declined")
			if text := fmt.Sprintf("%+v", got); !isDeclined || !strings.Contains(text, holder.pod.Name) {
				return "status doesn't name the holder: " + text
			}
			return ""
		})
		w.waitForGuestReachable(running, holder.addr)
		w.removePod(v)
	}

	reserveFor("unfollowed", lab.ServerKea)
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnOff, "ipam": podnet.IPAM{Type: podnet.IPAMTypeDHCP}})
	w.must(w.PutNetwork(w.lan))
	m := w.machineOnLAN("unfollowed")
	_, err := w.CNI(t.Context(), 0, w.prepareSandbox(m, w.putLauncher(m, 0), 0).call)
	if err == nil || !strings.Contains(err.Error(), holder.pod.Name) || strings.Contains(err.Error(), "cause unknown") {
		t.Errorf("the ADD returned %v, want an error that names only the holder", err)
	}
	w.waitForGuestReachable(running, holder.addr)
}

// TestUnusedLeaseOfOutsideHostIsKept checks that no RELEASE is sent from the address of another host.
func TestUnusedLeaseOfOutsideHostIsKept(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := worldNode{newWorld(t, site.Options{}), 0}
	v := w.newVM("vm", 0)
	w.addSiteHost("outside", "02:70:00:00:00:01", v.addr)
	w.deleteLauncher(v, corev1.PodFailed)
	w.attachMember("default", "later", 0, nil) // The server has handled any earlier RELEASE then.
	w.assertLeaseKept(v.pod)
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// runOnSiteServers runs a test with one server, or with each if the run has all cases.
func runOnSiteServers(t *testing.T, always string, test func(w *siteWorld, server string)) {
	t.Parallel()
	servers := []string{always}
	if testenv.AllCases(t) {
		servers = siteServers
	}
	for _, server := range servers {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			test(newSiteWorld(t), server)
		})
	}
}

// assertAddFoundAddress checks that the ADD has reported the address that the guest got.
func (w *siteWorld) assertAddFoundAddress(h *siteHost) {
	w.t.Helper()
	if h.vm.addr != h.addr {
		w.t.Errorf("the ADD found %s, but %s got %s", h.vm.addr, h.Kind, h.addr)
	}
}

// TestSitesUpgrade starts machines with the identity that older versions send, and again with the default.
// They must keep their addresses, and an ADD that found the address before must still find it.
func TestSitesUpgrade(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	runOnSiteServers(t, lab.ServerDhcpd, func(w *siteWorld, server string) {
		w.startServer(lab.SiteConfig{Kind: server})
		w.setIPAM(podnet.IPAM{GuestClientID: podnet.GuestClientIDMAC})
		hosts := w.newHosts(lab.Udhcpc, lab.Networkd, lab.Dhclient)
		var found []*siteHost
		for _, h := range hosts {
			w.bootAsGuest(h)
			w.waitForOnline(h)
			w.must(h.Stop(w.t.Context()))
			if h.vm.addr == h.addr {
				found = append(found, h)
			}
		}
		w.assertAddFoundAddress(hosts[0])
		w.setIPAM(podnet.IPAM{})
		for _, h := range hosts {
			w.bootAsGuest(h)
			w.waitForOnline(h)
			w.eventually(func() string { return w.leaseMismatch(h) })
		}
		for _, h := range found {
			w.assertAddFoundAddress(h)
			w.eventually(func() string { return w.dnsMismatch(h) })
		}
	})
}

// TestSitesMatchByMAC checks the server settings that the Event names: with them, two identifiers share a lease.
func TestSitesMatchByMAC(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	runOnSiteServers(t, lab.ServerDhcpd, func(w *siteWorld, server string) {
		w.startServer(lab.SiteConfig{Kind: server, ByMAC: true})
		hosts := w.newHosts(lab.Networkd)
		w.runHosts(hosts, w.bootOnPlainPort)
		for _, id := range []string{"", podnet.GuestClientIDMAC} {
			w.setIPAM(podnet.IPAM{GuestClientID: id})
			w.runHosts(hosts, w.bootAsGuest)
			w.assertAddFoundAddress(hosts[0])
		}
	})
}

// TestSitesReservationByClientID has a server that answers only the ADD's fallback identity.
func TestSitesReservationByClientID(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	runOnSiteServers(t, lab.ServerKea, func(w *siteWorld, server string) {
		hosts := w.newHosts(lab.Udhcpc)
		reservations := w.reserve(hosts)
		reservations[0].ByClientID = true
		w.startServer(lab.SiteConfig{Kind: server, NoPool: true, Reservations: reservations})
		w.runHosts(hosts, w.bootAsGuest)
		w.assertAddFoundAddress(hosts[0])
	})
}

// TestSitesUnusedLeaseIsReleased has guests that take another lease than the ADD's: one without a client
// identifier, and one by Rapid Commit. ipam.release keeps only leases that are of use.
func TestSitesUnusedLeaseIsReleased(t *testing.T) {
	t.Parallel()
	for server, client := range map[string]string{lab.ServerDhcpd: lab.Dhclient, lab.ServerDnsmasq: lab.Dhcpcd} {
		t.Run(client, func(t *testing.T) {
			t.Parallel()
			w := newSiteWorld(t)
			w.startServer(lab.SiteConfig{Kind: server})
			w.setIPAM(podnet.IPAM{GuestClientID: podnet.GuestClientIDMAC, Release: podnet.ReleaseNever})
			h := w.newHosts(client)[0]
			w.bootAsGuest(h)
			w.waitForOnline(h)
			w.waitForPodEvent(h.vm.pod, watcher.ReasonClientIDDiffers, h.vm.addr.Addr().String())
			w.eventually(func() string { return w.leaseMismatch(h) })
		})
	}
}

// TestSitesBOOTP has a guest get another address by BOOTP than the ADD has found.
func TestSitesBOOTP(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	hosts := w.newHosts(lab.BOOTP)
	h := hosts[0]
	h.vm = w.newVM(h.HostName, 0)
	h.guest = w.addGuest(h.vm)
	w.startServer(lab.SiteConfig{Kind: lab.ServerDhcpd, Reservations: w.reserve(hosts)})
	w.must(h.Start(h.guest.Netns))
	w.waitForOnline(h)
}

// TestSitesFailedAddKeepsGuestsLease makes an ADD fail after it has got the lease of the guest's last boot.
func TestSitesFailedAddKeepsGuestsLease(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.startServer(lab.SiteConfig{Kind: lab.ServerDnsmasq})
	hosts := w.newHosts(lab.Networkd)
	w.runHosts(hosts, w.bootAsGuest)
	h := hosts[0]
	w.removePod(h.vm)
	w.restartWithFault("error before do publish address")
	again := w.prepareSandbox(h.vm.machine, w.putLauncher(h.vm.machine, 0), 0)
	w.assertCallFails(0, again.call, 999, "publish address")
	w.attachMember("default", "later", 0, nil) // the server has handled any earlier RELEASE then
	w.eventually(func() string { return w.leaseMismatch(h) + w.dnsMismatch(h) })
}

// TestSitesHiddenLease restarts a guest whose lease dhcpd gives only to an ADD with the guest's identifier. The last ADD
// may send none, and its port can't follow.
func TestSitesHiddenLease(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.startServer(lab.SiteConfig{Kind: lab.ServerDhcpd})
	hosts := w.newHosts(lab.Networkd)
	w.runHosts(hosts, w.bootAsGuest)
	w.runHosts(hosts, w.bootAsGuest)
	w.assertAddFoundAddress(hosts[0])
	first := hosts[0].vm
	w.removePod(first)
	w.setIPAM(podnet.IPAM{GuestClientID: podnet.GuestClientIDNone})
	w.lan = w.lanWith(map[string]any{"learn": podnet.LearnOff})
	w.must(w.PutNetwork(w.lan))
	w.waitForPodEvent(w.startVM(first.machine, 0).pod, watcher.ReasonClientIDDiffers, "ignore-client-uids true")
}

// TestRestartInPoolOfClass restarts a guest whose pool depends on its vendor class, on another node.
func TestRestartInPoolOfClass(t *testing.T) {
	t.Parallel()
	const class = "MSFT 5.0"
	w := newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})
	kea, err := w.Lab.StartKeaWithClass(t.Context(), class)
	w.must(err)
	runAndStop := func(v *vm) {
		g := w.addGuest(v)
		g.ClientArgs = []string{"-V", class}
		w.must(g.Start(t.Context()))
		bound, err := g.Await(t.Context(), "bound", 1)
		w.must(err)
		v.addr = bound.Addr
		w.waitForVMAddress(v, podnet.StateBound, v.addr)
		w.waitForStoredLease(v)
		w.must(g.Stop(t.Context()))
		worldNode{w, v.node}.deleteLauncher(v, corev1.PodSucceeded)
	}
	first := w.newVM("windows", 0)
	runAndStop(first)
	second := w.startVM(first.machine, 1)
	found := second.addr
	runAndStop(second)
	if found != first.addr || second.addr != first.addr {
		t.Fatalf("the ADD found %s, and the guest got %s, want %s", found, second.addr, first.addr)
	}

	moved := w.hostPrefix(190)
	w.must(kea.LoseLeasesExcept(t.Context(), first.mac, moved.Addr()))
	if got := w.startVM(first.machine, 0).addr; got != moved {
		t.Errorf("after the server has changed the address, the ADD found %s, want %s", got, moved)
	}
}

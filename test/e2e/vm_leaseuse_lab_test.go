//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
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

// leaseUseWorld has guests that go on using their addresses, whatever happens to their leases.
type leaseUseWorld struct {
	*siteWorld
	vms    []*vm
	guests []*lab.Guest
}

// TestUseOutweighsMessages takes guests through a RELEASE, a server that has lost its leases, and an outage with a migration
// and a restart of the daemon. They lose their addresses only when the server refuses them.
func TestUseOutweighsMessages(t *testing.T) {
	testenv.Declare(t, testenv.StartsFirst, testenv.MoreCases)
	t.Parallel()
	servers := map[string]lab.SiteConfig{"authoritative kea": {Kind: lab.ServerKea, Authoritative: true, LeaseSeconds: 20}}
	if testenv.AllCases(t) {
		servers["kea"] = lab.SiteConfig{Kind: lab.ServerKea, LeaseSeconds: 60}
		servers["dhcpd"] = lab.SiteConfig{Kind: lab.ServerDhcpd, LeaseSeconds: 60}
		servers["dnsmasq"] = lab.SiteConfig{Kind: lab.ServerDnsmasq, Cautious: true, LeaseSeconds: 120}
	}
	for name, config := range servers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &leaseUseWorld{siteWorld: &siteWorld{world: newWorld(t, site.Options{Lab: lab.Options{Nodes: 2}})}}
			config.Reservations = []lab.Reservation{{MAC: podnet.DeriveVMMAC("site", "default", "reserved", "default/lan"), Addr: w.Lab.Phys.Host(50)}}
			w.startServer(config)
			w.addGuestThatReleases("reserved")
			w.addGuestThatReleases("pooled")
			if config.LeaseSeconds >= 60 { // ipam.answer needs that much.
				w.addAnsweredGuest()
			}
			w.withoutLostPings(w.outliveReleasesAndServer)
			w.migrateAll()
			w.withoutLostPings(w.restartAndRegain)
			w.testRefusal()
		})
	}
}

// addGuestThatReleases has systemd-networkd lease an address and release it. The guest then configures it statically.
func (w *leaseUseWorld) addGuestThatReleases(name string) {
	v := w.newVM(name, 0)
	g := w.addGuest(v)
	client, err := w.Lab.NewDHCPClient(lab.Networkd, name)
	w.must(err)
	w.must(client.Start(g.Netns))
	v.addr, err = client.Await(w.t.Context())
	w.must(err)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.waitForPing(g.Netns, w.Lab.Phys.Gateway.String()) // The RELEASE is lost if it has to wait for ARP.
	w.must(client.Quit())
	w.waitForVMAddress(v, podnet.StateOpen, v.addr)
	w.runIn(g.Netns, "ip", "addr", "replace", v.addr.String(), "dev", "eth0")
	w.vms = append(w.vms, v)
	w.guests = append(w.guests, g)
}

func (w *leaseUseWorld) addAnsweredGuest() {
	w.setIPAM(podnet.IPAM{Answer: podnet.AnswerOVN})
	v := w.newVM("answered", 0)
	w.vms = append(w.vms, v)
	w.guests = append(w.guests, w.bootGuestOnline(v))
}

func (w *leaseUseWorld) withoutLostPings(do func()) {
	var stops []func()
	for _, v := range w.vms {
		w.waitForPing(physicalNetwork, v.addr.Addr().String())
		stops = append(stops, w.startLosslessPings(physicalNetwork, v.addr.Addr()))
	}
	do()
	for _, stop := range stops {
		stop()
	}
}

func (w *leaseUseWorld) outliveReleasesAndServer() {
	for _, v := range w.vms[:2] { // These have released their leases.
		w.waitForVMAddress(v, podnet.StateBound, v.addr)
	}
	w.waitForLeasesAtServer()
	w.must(w.server.Stop(w.t.Context()))
	w.startServer(w.config)
	w.outliveLeases(w.vms...)
	w.waitForLeasesAtServer()
	w.must(w.server.Stop(w.t.Context()))
	for _, v := range w.vms {
		w.waitForOverdueLease(v)
	}
}

func (w *leaseUseWorld) waitForLeasesAtServer() {
	for _, v := range w.vms[1:] { // dhcpd records no lease for a reservation.
		poll.Eventually(w.t, poll.True("the server to have a lease for "+v.pod.Name, func() bool {
			leased, err := w.server.Leases(v.mac)
			return err == nil && slices.Contains(leased, v.addr.Addr().String())
		}))
	}
}

func (w *leaseUseWorld) migrateAll() {
	for i, v := range w.vms {
		source := worldNode{w.world, 0}
		w.vms[i] = moveGuest(w.guests[i], v, source, worldNode{w.world, 1}, fmt.Sprint("target", i))
		source.deleteLauncher(v, corev1.PodSucceeded)
	}
}

func (w *leaseUseWorld) restartAndRegain() {
	w.must(w.StopNode(1, syscall.SIGKILL))
	w.must(w.StartNode(w.t.Context(), 1))
	for _, v := range w.vms {
		w.waitForOverdueLease(v)
	}
	w.startServer(w.config)
	w.outliveLeases(w.vms...)
	w.waitForLeasesAtServer()
}

// testRefusal has the server reserve another address for the first guest, and serve no other.
func (w *leaseUseWorld) testRefusal() {
	w.must(w.server.Stop(w.t.Context()))
	w.config.Reservations[0].Addr = w.Lab.Phys.Host(51)
	w.config.NoPool = true
	w.startServer(w.config)
	for _, v := range w.vms {
		time.Sleep(time.Until(w.leaseEnd(v)))
		w.waitForPodEvent(v.pod, podevent.DHCPLeaseLost, "DHCP server")
		w.waitForLostPings(physicalNetwork, v.addr.Addr().String())
		w.t.Log(w.matchingEvents(w.podEvents(v.pod), podevent.DHCPLeaseLost, ""))
	}
	w.waitForPodEvent(w.vms[0].pod, podevent.DHCPLeaseLost, "refuses the address")
}

// TestOverdueGuestYieldsToOtherHost gives a host on the VLAN the address that a guest keeps without a lease.
func TestOverdueGuestYieldsToOtherHost(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w, kea := newBriefLeaseWorld(t)
	v := w.newVM("vm1", 0)
	w.waitForGuestReachable(w.bootStaticGuest(v), v.addr)
	w.must(kea.Stop())
	w.waitForOverdueLease(v)
	w.runInPhys(fmt.Sprintf("ip addr add %s/32 dev lo", v.addr.Addr()))
	w.waitForPodEvent(v.pod, podevent.DHCPLeaseLost, "another host has the address")
}

// TestUnbootedVMAsksForPreviousAddress has Kea, which gives a client that has released its lease the next address.
func TestUnbootedVMAsksForPreviousAddress(t *testing.T) {
	t.Parallel()
	w := worldNode{newWorld(t, site.Options{}), 0}
	kea, err := w.Lab.StartKea(t.Context(), time.Hour)
	w.must(err)
	first := w.newVM("vm1", 0)
	v := first
	for start := range 2 {
		if e, _ := w.entry(v.pod, "default/lan"); !e.DHCP.Provisional {
			t.Fatalf("the lease of start %d counts as used: %+v", start, e.DHCP)
		}
		w.deleteLauncher(v, corev1.PodFailed)
		poll.Eventually(t, poll.True("the RELEASE", func() bool { return kea.Holder(v.addr.Addr()) == "" }))
		v = w.startVM(v.machine, 0)
		if v.addr != first.addr {
			t.Fatalf("the restarted VM has %s, want %s", v.addr, first.addr)
		}
	}
}

// TestUseOutweighsReleaseOnTrunk has a guest release the lease of a tagged VLAN, and keep the address.
func TestUseOutweighsReleaseOnTrunk(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	w := newWorld(t, site.Options{})
	on := w.addSiteVLAN(10)
	v := w.startVM(w.machineWithTrunk("router", "vlan10"), 0)
	g := w.bootGuestOnline(v)
	stop := w.startLosslessPings(on.netns, w.leaseOnVLAN(g, v, on))
	poll.Eventually(t, poll.True("the RELEASE", func() bool {
		w.runIn(g.Netns, "sh", "-c", "timeout 3 busybox udhcpc -fR -T 1 -s /bin/true -i "+on.device()+" || true")
		return strings.Contains(on.server.Log(), "DHCPRELEASE")
	}))
	poll.Eventually(t, poll.True("the node to lease the address again", func() bool {
		e, _ := w.entry(v.pod, on.key())
		return e.DHCP.State == podnet.StateBound && e.DHCP.Renewal.ByNode
	}))
	stop()
}

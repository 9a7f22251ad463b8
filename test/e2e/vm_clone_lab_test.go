// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package e2e

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestVMClone boots two guests with one DUID on two nodes. The clone's pod is the older one, but its guest boots later.
func TestVMClone(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	for _, server := range []string{lab.ServerDnsmasq, lab.ServerKea} {
		for zones := 1; zones <= 2; zones++ {
			if !testenv.AllCases(t) && (server != lab.ServerDnsmasq || zones != 2) {
				continue
			}
			t.Run(fmt.Sprintf("%s,zones=%d", server, zones), func(t *testing.T) {
				t.Parallel()
				w := newCloneWorld(t, zones)
				w.testServerMatchingByMAC(server)
				w.testServerMatchingByClientID(server)
			})
		}
	}
}

// cloneWorld has the original on the first node, and the clone on the second.
type cloneWorld struct {
	*siteWorld
	first, second worldNode
	// peer is the network namespace of a host on the site. The server's own host would not do, because dnsmasq writes
	// the MAC address of the client that it answers into that host's ARP cache.
	peer string
}

// clonedGuest is a VM with its running guest.
type clonedGuest struct {
	*vm
	guest *lab.Guest
}

func newCloneWorld(t *testing.T, zones int) *cloneWorld {
	w := &cloneWorld{}
	if zones == 2 {
		w.first, w.second = startTwoZones(t)
	} else {
		keepSetup(t, "both nodes have to be in one zone")
		one := newKubeWorld(t, site.Options{Lab: lab.Options{Nodes: 2}}).world
		w.first, w.second = worldNode{one, 0}, worldNode{one, 1}
	}
	w.siteWorld = &siteWorld{world: w.first.world}
	w.peer = w.addSiteHost("peer", "02:00:00:00:ff:05", w.hostPrefix(5))
	return w
}

// startPair starts both VMs, and boots the original.
func (w *cloneWorld) startPair(name string, duid byte) (original, clone clonedGuest) {
	clone.vm = w.second.newVM(name+"-clone", w.second.node)
	original.vm = w.first.newVM(name+"-original", w.first.node)
	original.guest, clone.guest = w.first.addGuest(original.vm), w.second.addGuest(clone.vm)
	w.bootWithDUID(&original, 1, duid)
	w.waitForPingAnsweredBy(original.addr.Addr(), original.mac)
	w.runIn(w.peer, "ip", "neighbor", "flush", "all") // An earlier VM may have had the address.
	w.waitForPing(w.peer, original.addr.Addr().String())
	return original, clone
}

// bootWithDUID starts the guest's DHCP client for the n-th time, and sets the VM's address to the one that it gets.
func (w *cloneWorld) bootWithDUID(c *clonedGuest, n int, duid byte) {
	c.addr = w.restartDHCPClient(c.guest, n, duidArgs(duid)...)
}

func (w *cloneWorld) renew(c clonedGuest) {
	w.must(c.guest.Renew())
	w.waitForDHCPEvent(c.guest, c.addr, "renew", 1)
}

func (w *cloneWorld) testServerMatchingByMAC(kind string) {
	w.startServer(lab.SiteConfig{Kind: kind, ByMAC: true})
	original, clone := w.startPair("by-mac", 1)
	stopPings := w.startLosslessPings(w.peer, original.addr.Addr())
	w.bootWithDUID(&clone, 1, 1)
	for _, c := range []clonedGuest{clone, original} {
		w.waitForPingAnsweredBy(c.addr.Addr(), c.mac)
		w.renew(c)
	}
	stopPings()
	w.first.assertNoEvent(original.pod, podevent.DHCPClientIDInUse)
	w.second.assertNoEvent(clone.pod, podevent.DHCPClientIDInUse)
	for at, c := range map[worldNode]clonedGuest{w.first: original, w.second: clone} {
		w.must(c.guest.Stop(w.t.Context()))
		at.deleteLauncher(c.vm, corev1.PodSucceeded)
	}
	w.must(w.server.Stop(w.t.Context()))
}

func (w *cloneWorld) testServerMatchingByClientID(kind string) {
	w.startServer(lab.SiteConfig{Kind: kind})
	original, clone := w.startPair("by-id", 2)
	stopPings := w.startLosslessPings(w.peer, original.addr.Addr())
	w.bootWithDUID(&clone, 1, 2)
	if clone.addr != original.addr {
		w.t.Fatalf("the server has leased %s to the clone, and not the original's %s", clone.addr, original.addr)
	}
	w.second.waitForPodEvent(clone.pod, podevent.DHCPClientIDInUse, original.pod.Name)
	out := w.second.waitForReport(w.second.node, w.second.traceArgs(clone.pod, 0), "a new machine-id or DUID")
	if strings.Contains(out, "fromArg") {
		w.t.Errorf("trace gives the advice for a pod:\n%s", out)
	}
	w.renew(original)
	w.waitForPingAnsweredBy(original.addr.Addr(), original.mac)

	// The advice helps.
	w.bootWithDUID(&clone, 2, 3)
	w.waitForPingAnsweredBy(clone.addr.Addr(), clone.mac)
	stopPings()
	w.first.assertNoEvent(original.pod, podevent.DHCPClientIDInUse)
	if strings.Contains(w.server.Log(), "DECLINE") {
		w.t.Errorf("a lease was declined:\n%s", w.server.Log())
	}
}

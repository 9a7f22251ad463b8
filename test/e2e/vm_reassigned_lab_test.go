//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/poll"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// TestGuestKeepsReassignedAddress moves the reservation of a running guest, whose lease has hours left, to a workload on another
// node. The guest keeps the address, also when its own DHCP messages put that in question.
func TestGuestKeepsReassignedAddress(t *testing.T) {
	testenv.Declare(t, testenv.MoreCases)
	t.Parallel()
	type reassignment struct {
		claim func(*reassignedWorld)
		doubt func(*reassignedWorld)
	}
	cases := map[string]reassignment{"VM and NAK": {(*reassignedWorld).startVM, (*reassignedWorld).renew}}
	if testenv.AllCases(t) {
		cases["pod and NAK"] = reassignment{(*reassignedWorld).keepStartingPod, (*reassignedWorld).renew}
		cases["VM and DISCOVER"] = reassignment{(*reassignedWorld).startVM, (*reassignedWorld).discover}
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newReassignedWorld(t)
			c.claim(w)
			w.waitForPingAnsweredBy(w.holder.addr.Addr(), w.holder.mac)
			stop := w.startLosslessPings(w.peer, w.holder.addr.Addr())
			c.doubt(w)
			stop()
			w.must(w.checkPingAnsweredBy(w.holder.addr.Addr(), w.holder.mac))
			w.assertNoEvent(w.holder.pod, podevent.DHCPLeaseLost)
		})
	}
}

// reassignedWorld has a guest on the first node, whose address dhcpd now reserves for the workload "newcomer".
type reassignedWorld struct {
	*serviceWorld
	holder *vm
	guest  *lab.Guest
	// client is paused, so that it renews only when a scenario wants that.
	client *lab.DHCPClient
	// peer is the network namespace of a second host on the physical network, whose neighbor cache is never flushed.
	peer string
}

func newReassignedWorld(t *testing.T) *reassignedWorld {
	w := &reassignedWorld{serviceWorld: newServiceWorld(t, 2, lab.ServiceConfig{Kind: lab.ServerDhcpd})}
	w.peer = w.addSiteHost("peer", "02:00:00:00:ff:05", w.hostPrefix(5))
	reserved := w.Lab.Phys.Host(50)
	w.scope = lab.Scope{
		LeaseTime: 12 * time.Hour, T1: 5 * time.Second, T2: 10 * time.Hour,
		Pools:        []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(199)}},
		Reservations: []lab.Reservation{{MAC: macOfVM("holder"), Addr: reserved}},
	}
	w.startServer(0)
	w.holder = w.newVM("holder", 0)
	w.guest, w.client = w.bootClient(w.holder, lab.Networkd)
	w.must(w.client.Signal(syscall.SIGSTOP))
	w.waitForVMAddress(w.holder, podnet.StateBound, w.hostPrefix(50))
	w.waitForGuestReachable(w.guest, w.holder.addr)
	// dhcpd would ignore the guest's renewal if it had no other reservation for it.
	w.replaceReservations(lab.Reservation{MAC: macOfVM("newcomer"), Addr: reserved}, lab.Reservation{MAC: w.holder.mac, Addr: reserved.Next()})
	return w
}

func (w *reassignedWorld) startVM() {
	v := w.newVM("newcomer", 1)
	w.startGuest(v)
	w.waitForPodEvent(v.pod, podevent.AddressInUse, w.holder.pod.Name)
}

// keepStartingPod repeats the ADD of a pod, as the kubelet does, until the scenario ends.
func (w *reassignedWorld) keepStartingPod() {
	pod := w.Pod("default", "newcomer", 1, "uid-newcomer")
	pod.Annotations = map[string]string{podnet.SelectionAnnotation: fmt.Sprintf(`[{"name": "lan", "mac": "%s"}]`, macOfVM("newcomer"))}
	w.must(w.PutPod(pod))
	add := w.Attach("ADD", pod, w.lan, w.addNetns("newcomer"))
	add.Args += ";MAC=" + macOfVM("newcomer").String()
	del := add
	del.Command = "DEL"
	ended := make(chan struct{})
	w.t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		for w.t.Context().Err() == nil {
			if _, err := w.CNI(w.t.Context(), 1, add); err == nil {
				w.t.Error("the pod has started with the guest's address")
				return
			}
			_, _ = w.CNI(w.t.Context(), 1, del) // It fails when the scenario ends, and the next ADD shows any other failure.
		}
	}()
	w.waitForPodEvent(pod, podevent.AddressInUse, w.holder.pod.Name)
}

// renew lets the guest's client renew. It misses the NAK, which dhcpd broadcasts.
func (w *reassignedWorld) renew() {
	w.must(w.client.Signal(syscall.SIGCONT))
	w.eventually(func() string {
		if events := w.podEvents(w.holder.pod); len(w.matchingEvents(events, podevent.DHCPRenewalEnded, "")) == 0 {
			w.must(w.checkPingAnsweredBy(w.holder.addr.Addr(), w.holder.mac))
			return "the node has not reported the refusal: " + events.String()
		}
		return ""
	})
}

// discover has the guest look for servers, as a monitoring check does. It ignores the offer.
func (w *reassignedWorld) discover() {
	w.send(w.openStation(w.guest.Netns, "eth0", w.holder.mac, netip.Addr{}), broadcast, w.discoverFrame(w.holder.mac))
	time.Sleep(nodeReactionTime) // Nothing may happen, so there is no condition to wait for.
}

// declineTime exceeds the time that a node takes to decline a guest's lease. Kea would then withhold the address for a day.
const declineTime = 10 * time.Second

// TestReassignedWhileNodeDaemonIsDown moves the reservation of a static guest to a running guest on another node. The static guest's
// node daemon is down until its lease has ended, so only the other guest has a right to the address then.
func TestReassignedWhileNodeDaemonIsDown(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	for name, hasPool := range map[string]bool{"pool": true, "reserved": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newServiceWorld(t, 2, lab.ServiceConfig{Kind: lab.ServerKea, Relayed: true})
			contested := w.hostPrefix(50)
			w.scope = lab.Scope{LeaseTime: 20 * time.Second, T1: 5 * time.Second, T2: 15 * time.Second, Reservations: []lab.Reservation{
				{MAC: macOfVM("former"), Addr: contested.Addr()},
				{MAC: macOfVM("next"), Addr: w.Lab.Phys.Host(51)},
			}}
			if hasPool {
				w.scope.Pools = []lab.Pool{{First: w.Lab.Phys.Host(100), Last: w.Lab.Phys.Host(199)}}
			}
			w.startServer(0)
			former := w.newVM("former", 0)
			w.waitForGuestReachable(w.bootStaticGuest(former), contested)
			w.waitForVMAddress(former, podnet.StateBound, contested)
			next := w.newVM("next", 1)
			g, _ := w.bootClient(next, lab.Udhcpc)
			w.waitForGuestReachable(g, next.addr)

			w.must(w.StopNode(0, syscall.SIGKILL))
			w.replaceReservations(lab.Reservation{MAC: next.mac, Addr: contested.Addr()})
			poll.Eventually(t, poll.True("the server to lease the address to the next guest", func() bool {
				return strings.Contains(w.runIn(g.Netns, "ip", "-4", "address"), contested.String())
			}))
			time.Sleep(declineTime)
			w.must(w.StartNode(t.Context(), 0))
			w.waitForPodEvent(former.pod, podevent.DHCPLeaseLost, "")
			w.waitForPingAnsweredBy(contested.Addr(), next.mac)
			end := w.leaseEnd(next)
			poll.Eventually(t, poll.True("a renewal", func() bool { return w.leaseEnd(next).After(end) }))
			w.waitForVMAddress(next, podnet.StateBound, contested)
			w.waitForPingAnsweredBy(contested.Addr(), next.mac)
		})
	}
}

// TestOverdueGuestMigratesWhileDaemonRestarts has a guest that keeps its address through a server's outage. The node that it
// leaves must not end the address while the daemon of its new node is down.
func TestOverdueGuestMigratesWhileDaemonRestarts(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	t.Parallel()
	source, target := startTwoNodes(t)
	w := source.world
	kea, err := w.Lab.StartKea(t.Context(), briefLease)
	w.must(err)
	v := w.newVM("vm1", source.node)
	g := w.bootStaticGuest(v)
	w.waitForGuestReachable(g, v.addr)
	w.waitForVMAddress(v, podnet.StateBound, v.addr)
	w.must(kea.Stop())
	w.waitForOverdueLease(v)

	moved := target.attachTarget(v, "target")
	migration, err := g.PrepareMigration(t.Context(), w.Lab, moved.netns, moved.call.IfName)
	w.must(err)
	w.must(w.StopNode(target.node, syscall.SIGKILL))
	announced, err := migration.Move()
	w.must(err)
	<-announced
	time.Sleep(nodeReactionTime) // The source finds its guest gone, and may show no sign of that.
	w.must(w.StartNode(t.Context(), target.node))
	target.markMigrationCompleted(moved)
	w.waitForPingAnsweredBy(v.addr.Addr(), v.mac)
	w.assertNoEvent(v.pod, podevent.DHCPLeaseLost)
	source.deleteLauncher(v, corev1.PodSucceeded)
	w.waitForOverdueLease(moved)
	w.waitForGuestReachable(g, v.addr)
	w.assertNoEvent(moved.pod, podevent.DHCPLeaseLost)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These tests have a newcomer to which the server leases an address that a guest on another node still has.

// contest returns a history in which the first client has started, and the second is yet to start on the other node.
func contest(holder clientKind, policy simnet.Policy) history {
	return history{
		policy:         policy,
		hasNoObservers: true, // They only cost time here.
		clients:        []actor{{kind: holder}, {kind: ordinaryGuest, node: 1}},
		steps:          []step{{act: startWorkload, wait: 20 * time.Second}},
	}
}

// elapse lets time pass for the cluster alone, so that a test has only its own assertions.
func (w *cluster) elapse(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		w.advance(end)
	}
}

func (w *cluster) restartAfter(n *clusterNode, away time.Duration) {
	w.setDaemon(n, false)
	w.elapse(away)
	w.setDaemon(n, true)
}

// assertHas checks whether a client works with an address, or else with another one.
func (w *cluster) assertHas(c *client, addr netip.Addr, want bool) {
	w.t.Helper()
	if got := c.Addr(); !got.IsValid() || !c.mayUse(got) || (got == addr) != want {
		w.t.Errorf("%s has %s and may use %v, want it to work with %s: %t", c.name, got, c.sender().addrs, addr, want)
	}
}

func TestWaitForCutOffNodeEnds(t *testing.T) {
	for _, test := range []struct{ hasZones, isAnswered, hasNoObservers bool }{
		{}, {hasZones: true}, {isAnswered: true}, {hasNoObservers: true},
	} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			h := contest(staticGuest, simnet.Policy{LeaseTime: caseLeaseTime, HasPool: true, WaitsForHolder: true})
			h.hasZones, h.isAnswered, h.hasNoObservers = test.hasZones, test.isAnswered, test.hasNoObservers
			h.then(t, func(j *judge, holder *client) {
				held, newcomer := holder.Addr(), j.clients[1]
				j.nodes[0].node.Drop(func(simnet.Frame) bool { return true })
				j.elapse(2 * caseLeaseTime)
				j.start(newcomer, j.nodes[1])
				j.elapse(10 * time.Second)
				newcomer.Renew() // A guest that has already taken a declined address gets another at its next renewal.
				j.elapse(20 * time.Second)
				// Only the probes of the site show that the holder's node can't hear the server. The others have to wait.
				if isWaiting := newcomer.Addr() == held; isWaiting != test.hasNoObservers {
					j.t.Errorf("the newcomer has %s, and the holder has %s", newcomer.Addr(), held)
				}
				for range 4 {
					j.elapse(time.Minute)
					j.restartAfter(j.nodes[1], time.Second)
				}
				j.elapse(30 * time.Second)
				j.assertHas(newcomer, held, false)
				j.assertHas(holder, held, true)
			})
		})
	}
}

// TestNewcomerWaitsForNodeThatHasYetToAsk is the opposite case: the server has just returned, so the holder's node will soon know.
func TestNewcomerWaitsForNodeThatHasYetToAsk(t *testing.T) {
	contest(staticGuest, simnet.Policy{LeaseTime: caseLeaseTime, HasPool: true, WaitsForHolder: true}).then(t, func(j *judge, holder *client) {
		held, newcomer := holder.Addr(), j.clients[1]
		j.dhcp.SetCondition(simnet.Silent, true)
		j.elapse(10 * time.Minute)
		j.dhcp.Reserve(newcomer.mac, held)
		j.dhcp.SetCondition(simnet.Healthy, true)
		j.start(newcomer, j.nodes[1])
		j.elapse(2 * time.Minute)
		j.assertHas(newcomer, held, true)
	})
}

func TestWaitForStuckPodEnds(t *testing.T) {
	contest(staticGuest, simnet.Policy{LeaseTime: 12 * time.Hour, HasPool: true}).then(t, func(j *judge, holder *client) {
		held, newcomer := holder.Addr(), j.clients[1]
		j.api.Update(holder.home.name, func(pod *corev1.Pod) { pod.DeletionTimestamp = new(metav1.Now()) })
		j.dhcp.ForgetLeases()
		j.start(newcomer, j.nodes[1])
		j.elapse(time.Minute)
		if newcomer.Addr() != held {
			j.t.Errorf("the newcomer has not waited for %s", held)
		}
		j.restartAfter(j.nodes[1], time.Second)
		j.elapse(150 * time.Second)
		newcomer.Renew()
		j.elapse(30 * time.Second)
		j.assertHas(newcomer, held, false)
	})
}

func TestWaitForDaemonOfRefusedGuestEnds(t *testing.T) {
	contest(staticGuest, simnet.Policy{LeaseTime: caseLeaseTime, HasPool: true}).then(t, func(j *judge, holder *client) {
		held, newcomer := holder.Addr(), j.clients[1]
		j.dhcp.Reserve(holder.mac, j.dhcp.Addrs[3])
		j.elapse(150 * time.Second)
		j.setDaemon(j.nodes[0], false)
		j.elapse(time.Minute)
		j.start(newcomer, j.nodes[1])
		j.elapse(10 * time.Minute)
		if newcomer.Addr() != held {
			j.t.Errorf("the newcomer has not waited for %s", held)
		}
		j.elapse(time.Hour)
		j.assertHas(newcomer, held, false)
	})
}

// TestWaitEndsAfterMigration has a newcomer whose new node has not got the lease itself.
func TestWaitEndsAfterMigration(t *testing.T) {
	for name, silence := range map[string]time.Duration{"server answers": 0, "server is silent at first": 2 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			contest(staticGuest, simnet.Policy{LeaseTime: 12 * time.Hour, HasPool: true}).then(t, func(j *judge, holder *client) {
				held, newcomer := holder.Addr(), j.clients[1]
				j.api.Update(holder.home.name, func(pod *corev1.Pod) { pod.DeletionTimestamp = new(metav1.Now()) })
				j.dhcp.ForgetLeases()
				j.start(newcomer, j.nodes[1])
				j.elapse(20 * time.Second)
				if silence > 0 {
					j.dhcp.SetCondition(simnet.Silent, true)
				}
				j.migrate(newcomer, migration{copying: time.Second, reporting: time.Second})
				j.elapse(silence)
				j.dhcp.SetCondition(simnet.Healthy, true)
				j.elapse(4*time.Minute + 30*time.Second)
				newcomer.Renew()
				j.elapse(30 * time.Second)
				j.assertHas(newcomer, held, false)
			})
		})
	}
}

// TestWaitThatEndsDuringRestartIsForgotten checks that the beginning of an old wait can't cut a later one short.
func TestWaitThatEndsDuringRestartIsForgotten(t *testing.T) {
	contest(staticGuest, simnet.Policy{LeaseTime: 12 * time.Hour, HasPool: true}).then(t, func(j *judge, holder *client) {
		held, newcomer := holder.Addr(), j.clients[1]
		waitsSince := func() time.Time {
			a, _ := j.nodes[1].daemon.attachments.Get(newcomer.home.key)
			return a.HandoverSince
		}
		j.api.Update(holder.home.name, func(pod *corev1.Pod) { pod.DeletionTimestamp = new(metav1.Now()) })
		j.dhcp.ForgetLeases()
		j.start(newcomer, j.nodes[1])
		j.elapse(time.Minute)
		if waitsSince().IsZero() {
			j.t.Fatal("the newcomer's record has no wait")
		}
		j.setDaemon(j.nodes[1], false)
		j.api.Update(holder.home.name, func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded })
		j.elapse(10 * time.Second)
		j.setDaemon(j.nodes[1], true)
		j.elapse(time.Minute)
		j.assertHas(newcomer, held, true)
		if since := waitsSince(); !since.IsZero() {
			j.t.Errorf("the newcomer's record still has the wait that began at %s", since)
		}
	})
}

func TestNewLeaseDisprovesAssumedOne(t *testing.T) {
	const leaseTime = 30 * time.Minute
	restart := func(j *judge, _ *client) { j.restartAfter(j.nodes[0], time.Second) }
	migrate := func(j *judge, c *client) { j.migrate(c, migration{copying: time.Second, reporting: time.Second}) }
	for name, test := range map[string]struct {
		handOver func(*judge, *client)
		hasZones bool
	}{
		"restart": {handOver: restart}, "restart with zones": {restart, true}, "migration": {handOver: migrate},
	} {
		t.Run(name, func(t *testing.T) {
			h := contest(onceGuest, simnet.Policy{LeaseTime: leaseTime, WaitsForHolder: true})
			h.clients[0].hasReservation = true
			h.hasZones = test.hasZones
			h.then(t, func(j *judge, holder *client) {
				held, newcomer := holder.Addr(), j.clients[1]
				j.dhcp.Reserve(newcomer.mac, held)
				j.elapse(leaseTime / 3)
				test.handOver(j, holder)
				j.elapse(leaseTime * 3 / 5)
				test.handOver(j, holder) // The refusal has been recorded by now.
				j.elapse(time.Until(holder.Lease().Expires) + time.Minute)
				j.assertHas(holder, held, true)
				j.start(newcomer, j.nodes[1])
				j.elapse(10 * time.Second)
				j.assertHas(newcomer, held, true)
				if holder.mayUse(held) {
					j.t.Error("the former holder may still use the address")
				}
				j.elapse(leaseTime)
				j.assertHas(newcomer, held, true)
			})
		})
	}
}

// TestOutageDoesNotUseUpWait has both guests on a node that loses its VLAN. The newcomer's lease may be the first that is renewed afterwards.
func TestOutageDoesNotUseUpWait(t *testing.T) {
	for _, hasNoObservers := range []bool{false, true} {
		t.Run(fmt.Sprint("hasNoObservers=", hasNoObservers), func(t *testing.T) {
			history{
				policy: simnet.Policy{LeaseTime: shortLease}, isAnswered: true, hasNoObservers: hasNoObservers,
				clients: []actor{{kind: onceGuest, node: 1, hasReservation: true}, {kind: staticGuest, isQuiet: true}},
				steps: []step{
					{act: startWorkload, wait: 4200 * time.Millisecond},
					{act: reserve, client: 1, wait: 1100 * time.Millisecond},
					{act: startWorkload, client: 1, wait: 1900 * time.Millisecond},
					{act: cutUplink, node: 1, wait: 242 * time.Second},
					{act: migrateGuest, client: 1, migration: migration{copying: time.Second, reporting: time.Second}, wait: 263 * time.Second},
					{act: repairUplinks, wait: 2 * time.Minute},
				},
			}.then(t, func(j *judge, _ *client) {
				if j.verdict.rule != "" {
					j.t.Error(j.verdict)
				}
				j.assertHas(j.clients[1], j.dhcp.Addrs[0], true)
			})
		})
	}
}

// TestNoDeclineAfterHolderHasGone has a rejection that only a stopped controller has failed to withdraw.
func TestNoDeclineAfterHolderHasGone(t *testing.T) {
	for name, end := range map[string]func(*corev1.Pod){
		"completed":     func(pod *corev1.Pod) { pod.Status.Phase = corev1.PodSucceeded },
		"without entry": func(pod *corev1.Pod) { pod.Annotations[podnet.Annotation] = "{}" },
	} {
		t.Run(name, func(t *testing.T) {
			contest(staticGuest, simnet.Policy{LeaseTime: 12 * time.Hour, HasPool: true}).then(t, func(j *judge, holder *client) {
				held, newcomer := holder.Addr(), j.clients[1]
				j.api.Update(holder.home.name, func(pod *corev1.Pod) { pod.DeletionTimestamp = new(metav1.Now()) })
				j.dhcp.Reserve(newcomer.mac, held)
				j.start(newcomer, j.nodes[1])
				j.elapse(time.Minute)
				j.setController(j.nodes[1].zone, false)
				j.setDaemon(j.nodes[0], false)
				j.api.Update(holder.home.name, end)
				j.elapse(70 * time.Minute)
				isDecline := func(x simnet.Exchange) bool { return x.Request == dhcpv4.MessageTypeDecline }
				if slices.ContainsFunc(j.dhcp.TakeExchanges(), isDecline) || j.ledgers[newcomer].declines[held] > 0 {
					j.t.Errorf("the node has declined %s", held)
				}
				j.setController(j.nodes[1].zone, true)
				j.elapse(time.Minute)
				j.assertHas(newcomer, held, true)
			})
		})
	}
}

// TestOverdueLeaseThatGuestHasNotTakenEnds moves the reservation of a guest that OVN answers, and then cuts its node off.
func TestOverdueLeaseThatGuestHasNotTakenEnds(t *testing.T) {
	for kind, takesIt := range map[clientKind]bool{staticGuest: false, ordinaryGuest: true} {
		h := historyOf([]clientKind{kind}, step{act: reserve, addr: 2, wait: 2 * caseLeaseTime}, step{act: cutUplink, wait: 2 * caseLeaseTime})
		h.isAnswered = true
		h.then(t, func(j *judge, c *client) {
			if got := c.mayUse(j.dhcp.Addrs[2]); got != takesIt {
				j.t.Errorf("%s keeps the expired address: %t, want %t", kind, got, takesIt)
			}
		})
	}
}

// TestReplacedLeaseOutlastsAPIOutage has an API that falls silent between the DECLINE and the write of the next lease.
func TestReplacedLeaseOutlastsAPIOutage(t *testing.T) {
	for _, isAnswered := range []bool{false, true} {
		h := contest(staticGuest, simnet.Policy{LeaseTime: 12 * time.Hour, HasPool: true})
		h.isAnswered = isAnswered
		h.clients[1].bootTime = 5 * time.Minute
		h.then(t, func(j *judge, holder *client) {
			newcomer := j.clients[1]
			j.nodes[1].node.Drop(func(f simnet.Frame) bool {
				if m := dhcpIn(f); m != nil && m.MessageType() == dhcpv4.MessageTypeDecline {
					j.api.IsSilent.Store(true)
				}
				return false
			})
			// The wait for a terminating holder puts the DECLINE off until the ADD is over.
			j.api.Update(holder.home.name, func(pod *corev1.Pod) { pod.DeletionTimestamp = new(metav1.Now()) })
			j.dhcp.ForgetLeases()
			j.start(newcomer, j.nodes[1])
			j.elapse(4 * time.Minute)
			if !j.api.IsSilent.Swap(false) {
				j.t.Fatal("the node has declined nothing")
			}
			j.elapse(2 * time.Minute)
			j.assertHas(newcomer, holder.Addr(), false)
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// These tests are about how a node tells a server that ignores a guest from one that is down or overloaded.

// ignoringSite starts clients on the first node, with a server that answers only those with a reservation.
func ignoringSite(kinds ...clientKind) history {
	h := historyOf(kinds)
	h.policy.IgnoresUnknown = true
	for i := range h.clients {
		h.clients[i].node = 0
	}
	return h
}

func TestIgnoredGuestWithoutObserversLosesAddress(t *testing.T) {
	for name, test := range map[string]struct {
		kinds    []clientKind
		restarts bool
	}{
		"after a restart":         {kinds: []clientKind{staticGuest}, restarts: true},
		"beside an ignored guest": {kinds: []clientKind{staticGuest, staticGuest}},
		"beside ignored pods":     {kinds: []clientKind{plainPod, plainPod, staticGuest}},
	} {
		for _, isAnswered := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/answered=%t", name, isAnswered), func(t *testing.T) {
				h := ignoringSite(test.kinds...)
				h.isAnswered, h.hasNoObservers = isAnswered, true
				for i := range h.clients {
					h.steps = append(h.steps, step{act: deleteReservation, client: i})
				}
				h.then(t, func(j *judge, _ *client) {
					guest := j.clients[len(j.clients)-1]
					held := guest.Addr()
					j.elapse(caseLeaseTime - 40*time.Second)
					j.assertHas(guest, held, true)
					if test.restarts {
						j.restartAfter(j.nodes[0], time.Minute)
					}
					j.elapse(2 * time.Minute)
					if guest.mayUse(held) {
						j.t.Errorf("the guest may still use %s, and its entry reports %v", held, j.reasonsOf(guest))
					}
				})
			})
		}
	}
}

// TestHandoverPassesOnOnlyOutages has a guest whose renewals are unanswered, and whose lease ends under another daemon.
func TestHandoverPassesOnOnlyOutages(t *testing.T) {
	const leaseTime = time.Hour
	for name, test := range map[string]struct {
		before func(*judge, *client)
		keeps  bool
	}{
		"ignored": {before: func(j *judge, c *client) {
			j.step(step{act: deleteReservation})
			for deadline := time.Now().Add(leaseTime); len(j.reasonsOf(c)) == 0 && time.Now().Before(deadline); {
				j.elapse(10 * time.Second)
			}
		}},
		"silent": {keeps: true, before: func(j *judge, _ *client) {
			j.dhcp.SetCondition(simnet.Silent, true)
			j.elapse(40 * time.Minute)
			j.dhcp.SetCondition(simnet.Recovering, true)
		}},
		"recovering": {keeps: true, before: func(j *judge, _ *client) {
			j.dhcp.SetCondition(simnet.Silent, true)
			j.elapse(40 * time.Minute)
			j.dhcp.SetCondition(simnet.Recovering, true)
			j.elapse(15 * time.Minute)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := ignoringSite(staticGuest)
			h.policy.LeaseTime = leaseTime
			h.isAnswered, h.hasNoObservers = true, true
			h.then(t, func(j *judge, guest *client) {
				held, end := guest.Addr(), time.Now().Add(leaseTime)
				test.before(j, guest)
				if got := j.reasonsOf(guest); !slices.Equal(got, []string{podevent.DHCPRenewalUnanswered}) {
					j.t.Fatalf("the entry reports %v", got)
				}
				j.restartAfter(j.nodes[0], time.Second)
				j.elapse(time.Until(end) + 2*time.Minute)
				if guest.mayUse(held) != test.keeps {
					j.t.Errorf("the guest may use %s: %t, want %t", held, !test.keeps, test.keeps)
				}
			})
		})
	}
}

// TestMigrationPassesOnOnlyOutages has a lease that ends around a migration. If the target's daemon is down, the source's reports are
// gone when it returns.
func TestMigrationPassesOnOnlyOutages(t *testing.T) {
	const leaseTime = 12 * time.Minute
	for name, test := range map[string]struct {
		isOutage                    bool
		before, copying, targetAway time.Duration
	}{
		"ignored, ends while the daemon is down": {before: time.Minute, copying: time.Second, targetAway: leaseTime},
		"outage, ends before the migration":      {isOutage: true, before: leaseTime + time.Minute, copying: time.Second, targetAway: time.Minute},
		"outage, ends during the copying":        {isOutage: true, before: leaseTime - time.Minute, copying: 3 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			h := ignoringSite(staticGuest)
			h.policy.LeaseTime = leaseTime
			h.then(t, func(j *judge, guest *client) {
				held := guest.Addr()
				if test.isOutage {
					j.dhcp.SetCondition(simnet.Silent, true)
				} else {
					j.step(step{act: deleteReservation})
				}
				j.elapse(test.before)
				if test.isOutage {
					j.dhcp.SetCondition(simnet.Recovering, true)
				}
				j.migrate(guest, migration{copying: test.copying, lingering: time.Second, reporting: time.Second, ending: 10 * time.Second, targetAway: test.targetAway})
				j.elapse(test.copying + test.targetAway + 2*time.Minute)
				if guest.mayUse(held) != test.isOutage {
					j.t.Errorf("the guest may use %s: %t, want %t; its entry reports %v", held, !test.isOutage, test.isOutage, j.reasonsOf(guest))
				}
			})
		})
	}
}

// TestIgnoredGuestKeepsFinding has a lease that outlasts several tests of its server. An outage ends the finding.
func TestIgnoredGuestKeepsFinding(t *testing.T) {
	simulateAnsweredGuest(t, "answered", func(u leaseUser) {
		u.DHCP.Ignore(u.host.MAC)
		u.awaitLeaseProblems(u.vm, answeredLeaseTime*3/4, podevent.DHCPRenewalEnded)
		for second := 0; second < 25*60; second += 5 {
			if got := u.leaseProblemsOf(u.vm); got != podevent.DHCPRenewalEnded {
				u.t.Fatalf("after %d seconds, the entry reports %q", second, got)
			}
			time.Sleep(5 * time.Second)
		}
		u.DHCP.SetPaused(true)
		u.awaitLeaseProblems(u.vm, 6*time.Minute, podevent.DHCPRenewalUnanswered)
	})
}

// TestOverloadIsNotTakenForIntent has a server that passes the test for lost requests, and is overloaded soon afterwards.
func TestOverloadIsNotTakenForIntent(t *testing.T) {
	h := ignoringSite(staticGuest)
	h.isAnswered, h.bystanders = true, 12
	h.steps = append(h.steps, step{act: deleteReservation})
	h.then(t, func(j *judge, ignored *client) {
		isBlamed := func(c *client) bool { return slices.Contains(j.reasonsOf(c), podevent.DHCPRenewalEnded) }
		j.elapse(caseLeaseTime + 30*time.Second)
		if ignored.mayUse(ignored.Addr()) {
			j.t.Fatalf("the ignored guest has kept its address, and its entry reports %v", j.reasonsOf(ignored))
		}
		j.dhcp.SetCondition(simnet.Overloaded, true)
		for range 100 {
			j.elapse(4 * time.Second)
			if c := j.other(ignored, isBlamed); c != nil {
				j.t.Fatalf("the entry of %s says that the server ignores it", c.name)
			}
		}
	})
}

// TestLateTargetFindsOverdueLeaseAgain has a target whose daemon returns long after the source pod and its reports are gone.
func TestLateTargetFindsOverdueLeaseAgain(t *testing.T) {
	late := migration{copying: time.Second, lingering: time.Second, reporting: time.Second, ending: time.Second, targetAway: 6 * time.Minute}
	h := historyOf([]clientKind{staticGuest}, longOutage, step{act: migrateGuest, migration: late, wait: late.targetAway + time.Minute})
	h.then(t, func(j *judge, guest *client) {
		if j.verdict.rule != "" {
			j.t.Fatal(j.verdict)
		}
		j.assertUsable(guest)
		if got := j.reasonsOf(guest); !slices.Equal(got, []string{podevent.DHCPLeaseOverdue}) {
			j.t.Errorf("the entry reports %v", got)
		}
	})
}

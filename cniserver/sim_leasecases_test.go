// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"bytes"
	"cmp"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/conflicts"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// These histories have once broken a rule of the judge.

const caseLeaseTime = 3 * time.Minute

// historyOf starts clients, each with a reservation and on the nodes in turn, before some steps.
func historyOf(kinds []clientKind, steps ...step) history {
	h := history{policy: simnet.Policy{LeaseTime: caseLeaseTime}}
	for i, kind := range kinds {
		h.clients = append(h.clients, actor{kind: kind, node: i % 2, hasReservation: true, isQuiet: true})
		h.steps = append(h.steps, step{act: startWorkload, client: i, wait: 20 * time.Second})
	}
	h.steps = slices.Concat(h.steps, steps)
	return h
}

// passes plays a history with several seeds, since some faults need an unlucky loss of frames.
func (h history) passes(t *testing.T, name string, seeds int) {
	t.Run(name, func(t *testing.T) {
		seed.Each(t, seeds, func(t *testing.T, chosen uint64) {
			h.seed = chosen
			if v := play(t, h, true); v.rule != "" {
				t.Errorf("%v\n%v\nThe log:\n%s", v, h, v.log)
			}
		})
	})
}

var (
	// moveReservation gives the first client's address to the second, which takes it at once.
	moveReservation = []step{{act: reserve, client: 1}, {act: restartClient, client: 1, wait: 20 * time.Second}}
	longOutage      = step{act: impairServer, condition: simnet.Silent, ofAll: true, wait: 2 * caseLeaseTime}
)

func TestNewcomerWaitsForEndOfLease(t *testing.T) {
	for name, opening := range map[string]act{"NAK": renewEarly, "DISCOVER": strayDiscover} {
		for _, kind := range []clientKind{deafGuest, stationGuest} {
			h := historyOf([]clientKind{kind, ordinaryGuest}, append(moveReservation, step{act: opening, wait: caseLeaseTime})...)
			h.passes(t, name+" of "+string(kind), 1)
			h.policy.LeaseTime = simnet.Forever
			h.passes(t, name+" of "+string(kind)+" with a lease without end", 1)
		}
	}
}

func TestNoDeclineAgainstExpiredLease(t *testing.T) {
	h := historyOf([]clientKind{staticGuest, ordinaryGuest}, step{act: restartDaemon, lasts: 3 * caseLeaseTime}, step{act: reserve, client: 1, wait: 4 * caseLeaseTime})
	h.policy.WaitsForHolder = true
	h.passes(t, "static guest", 1)
	h.clients[0].kind = onceGuest
	h.passes(t, "guest that may have renewed", 1)
}

func TestSourceOfMigrationEndsNoAddress(t *testing.T) {
	late := migration{copying: time.Second, lingering: time.Second, reporting: time.Minute, ending: 2 * time.Minute, targetAway: 2 * time.Minute}
	migrate := step{act: migrateGuest, migration: late, wait: 4 * time.Minute}
	h := historyOf([]clientKind{onceGuest}, longOutage, migrate)
	h.passes(t, "overdue", 1)
	h.isAnswered = true
	h.passes(t, "answered by OVN", 1)
	historyOf([]clientKind{stationGuest}, step{act: forgetLeases}, step{act: strayRelease}, migrate).passes(t, "station after a RELEASE", 1)
}

func TestRandomLossEndsNoAddress(t *testing.T) {
	overload := step{act: impairServer, condition: simnet.Overloaded, ofAll: true, wait: 5 * time.Minute}
	h := historyOf([]clientKind{staticGuest}, longOutage, overload)
	h.bystanders = 20
	h.passes(t, "ignored", 1)
	h = historyOf([]clientKind{staticGuest}, longOutage, step{act: forgetLeases}, overload)
	h.bystanders = 6
	h.policy.NeedsLease = true
	h.passes(t, "refused", 2)
	h.policy = simnet.Policy{LeaseTime: caseLeaseTime, HasPool: true, Pings: true, NeedsLease: true}
	h.steps = slices.Insert(h.steps, 0, step{act: deleteReservation})
	h.bystanders = 0
	h.passes(t, "offered another address after a ping", 8)
}

func TestUnpluggedNICIsNotRenewed(t *testing.T) {
	h := historyOf([]clientKind{ordinaryGuest}, step{act: unplugNIC, wait: 3 * caseLeaseTime})
	h.passes(t, "guest", 1)
	h.isAnswered = true
	h.passes(t, "answered by OVN", 1)
}

func TestStrayDiscoverLeavesPortPinned(t *testing.T) {
	for name, leaseTime := range map[string]time.Duration{"long lease": time.Hour, "lease without end": simnet.Forever} {
		h := historyOf([]clientKind{ordinaryGuest}, step{act: strayDiscover, wait: 2 * time.Minute})
		h.policy.LeaseTime = leaseTime
		h.passes(t, name, 1)
	}
}

func TestUnseenRenewalIsAssumed(t *testing.T) {
	refuse := step{act: reserve, addr: 2, wait: 2 * caseLeaseTime}
	historyOf([]clientKind{deafGuest}, step{act: restartDaemon, lasts: 270 * time.Second, wait: 265 * time.Second}, refuse).passes(t, "restart", 1)
	away := migration{copying: 265 * time.Second, reporting: time.Second, sourceAway: 10 * time.Minute}
	historyOf([]clientKind{deafGuest}, step{act: migrateGuest, migration: away, wait: 260 * time.Second}, refuse).passes(t, "migration", 1)
}

func TestRecoveryOfServerIsAssumed(t *testing.T) {
	recovery := step{act: impairServer, condition: simnet.Recovering, ofAll: true, wait: 2 * time.Minute}
	for name, handover := range map[string]step{
		"restart":   {act: restartDaemon, lasts: time.Second, wait: 5 * time.Minute},
		"migration": {act: migrateGuest, migration: migration{copying: time.Second, reporting: time.Second}, wait: 5 * time.Minute},
	} {
		historyOf([]clientKind{staticGuest}, longOutage, recovery, handover).passes(t, name, 1)
	}
}

func TestLeaseWithoutEndOfAnsweredGuestMigrates(t *testing.T) {
	migrate := step{act: migrateGuest, migration: migration{copying: time.Second, reporting: time.Second}, wait: 10 * time.Minute}
	h := historyOf([]clientKind{ordinaryGuest}, step{act: reserve, addr: 2}, migrate)
	h.isAnswered = true
	h.policy.LeaseTime = simnet.Forever
	h.passes(t, "refused", 1)
}

func TestStrayMessageEndsNoRefusedAddress(t *testing.T) {
	for name, stray := range map[string]act{"DISCOVER": strayDiscover, "RELEASE": strayRelease} {
		h := historyOf([]clientKind{onceGuest},
			step{act: reserve, addr: 2, wait: 25 * time.Minute}, step{act: restartClient, wait: 7 * time.Minute}, step{act: stray, wait: time.Minute})
		h.isAnswered = true
		h.policy.LeaseTime = time.Hour
		h.passes(t, name, 1)
	}
}

func TestMigrationAfterNAKInLastMinute(t *testing.T) {
	migrate := step{act: migrateGuest, migration: migration{copying: time.Second, reporting: time.Second}, wait: time.Minute}
	historyOf([]clientKind{deafGuest}, step{act: reserve, addr: 2, wait: 110 * time.Second}, step{act: renewEarly}, migrate).passes(t, "guest", 1)
}

func TestOVNAnswersRefusedGuestWithoutController(t *testing.T) {
	h := historyOf([]clientKind{ordinaryGuest}, step{act: deleteReservation}, step{act: restartController, lasts: 4 * time.Minute, wait: 6 * time.Minute})
	h.isAnswered = true
	h.passes(t, "guest", 1)
}

func TestUnpluggedNICYieldsLeaseWithoutEnd(t *testing.T) {
	h := historyOf([]clientKind{ordinaryGuest, ordinaryGuest},
		step{act: unplugNIC, wait: 5 * time.Minute}, step{act: reserve, client: 1}, step{act: restartVM, client: 1, wait: time.Minute})
	h.policy.LeaseTime = simnet.Forever
	h.passes(t, "guest", 1)
	h.isAnswered = true
	h.passes(t, "answered by OVN", 1)
}

// TestAnsweredGuestMovesOnlyWithController restarts a refused guest's DHCP client while OVN still gives it the old address.
func TestAnsweredGuestMovesOnlyWithController(t *testing.T) {
	h := historyOf([]clientKind{ordinaryGuest}, step{act: reserve, addr: 2}, step{act: restartController, lasts: 35 * time.Minute, wait: 34 * time.Minute})
	h.steps = append(h.steps, step{act: restartClient, wait: 2 * time.Minute})
	h.isAnswered = true
	h.policy.LeaseTime = time.Hour
	h.clients[0].probes = true
	h.then(t, func(j *judge, c *client) { j.assertUsable(c) })
}

// TestLeaseThatEndsUnwatchedIsNoOutage lets a lease run out while the daemon is down. The server then ignores the guest.
func TestLeaseThatEndsUnwatchedIsNoOutage(t *testing.T) {
	h := historyOf([]clientKind{staticGuest, plainPod}, step{act: reserve, client: 1}, step{act: restartDaemon, lasts: 200 * time.Second})
	h.policy.IgnoresUnknown = true
	h.passes(t, "guest", 1)
}

// TestOtherPodOfMigrationBlocksNoAddress opens the port of a guest while the other pod's entry says that it is bound.
func TestOtherPodOfMigrationBlocksNoAddress(t *testing.T) {
	migrate := step{act: migrateGuest, migration: migration{copying: 10 * time.Second, reporting: time.Second, ending: time.Minute}, wait: 5 * time.Second}
	stray := step{act: strayDiscover, wait: 30 * time.Second}
	for name, h := range map[string]history{"before": historyOf([]clientKind{onceGuest}, migrate, stray), "after": historyOf([]clientKind{onceGuest}, migrate, step{wait: 15 * time.Second}, stray)} {
		h.learnsAll = true
		h.passes(t, name+" the switchover", 1)
	}
}

// TestSourceOfMigrationHoldsNoAddress ends an assumed lease on the target, while the source pod's entry still has that lease.
func TestSourceOfMigrationHoldsNoAddress(t *testing.T) {
	migrate := step{act: migrateGuest, migration: migration{copying: time.Second, reporting: time.Second, ending: 2 * time.Minute}, wait: 2 * time.Minute}
	h := historyOf([]clientKind{onceGuest, plainPod}, step{act: reserve, client: 1}, step{act: cutUplink, wait: 4 * time.Minute}, migrate)
	h.passes(t, "guest", 1)
}

// TestCloneOfCutOffGuestGetsOtherAddress has a server that matches by MAC address, and leases the original's expired address to the clone.
func TestCloneOfCutOffGuestGetsOtherAddress(t *testing.T) {
	h := history{
		policy:  simnet.Policy{LeaseTime: caseLeaseTime, HasPool: true},
		clients: []actor{{kind: onceGuest, machineID: 1}, {kind: ordinaryGuest, node: 1, machineID: 1}},
		steps:   []step{{act: startWorkload, wait: 20 * time.Second}, {act: cutUplink, wait: caseLeaseTime}, {act: startWorkload, client: 1}},
	}
	h.passes(t, "guest", 1)
}

// TestSlowRestartKeepsIdentityOfGuest loses the REQUESTs of a restarted VM's ADD for five seconds after the server's offer.
func TestSlowRestartKeepsIdentityOfGuest(t *testing.T) {
	h := history{
		policy: simnet.Policy{LeaseTime: time.Hour, HasPool: true}, hasRealCalls: true, hasNoObservers: true,
		clients: []actor{{kind: ordinaryGuest, machineID: 1}}, steps: []step{{act: startWorkload, wait: time.Minute}},
	}
	h.then(t, func(j *judge, c *client) {
		mac, own := c.MAC, c.habits.ClientID
		var slowUntil time.Time
		identifiers := map[string]bool{}
		j.nodes[0].node.Drop(func(f simnet.Frame) bool {
			m := dhcpIn(f)
			if m == nil || m.MessageType() != dhcpv4.MessageTypeRequest || !bytes.Equal(m.ClientHWAddr, mac) {
				return false
			}
			identifiers[string(m.GetOneOption(dhcpv4.OptionClientIdentifier))] = true
			slowUntil = cmp.Or(slowUntil, f.At.Add(5*time.Second))
			return f.At.Before(slowUntil)
		})
		j.restart(c, j.nodes[0])
		j.elapse(time.Minute)
		j.nodes[0].node.Drop(nil)
		if want := map[string]bool{own: true}; !maps.Equal(identifiers, want) {
			j.t.Errorf("the server got requests with the client identifiers %#v, want only the guest's", identifiers)
		}
	})
}

// TestNoDeclineAgainstUnusedLease lets the lease of an ADD run out before the guest boots, and while its daemon is down.
func TestNoDeclineAgainstUnusedLease(t *testing.T) {
	h := historyOf([]clientKind{ordinaryGuest}, step{act: restartDaemon, lasts: 5 * time.Minute}, step{act: reserve, client: 1, wait: caseLeaseTime})
	h.clients[0].bootTime = time.Minute
	h.clients = append(h.clients, actor{kind: ordinaryGuest, node: 1, bootTime: time.Minute})
	h.steps = append(h.steps, step{act: startWorkload, client: 1})
	h.passes(t, "guest", 1)
}

func TestNoDeclineAgainstUnpluggedNIC(t *testing.T) {
	h := historyOf([]clientKind{ordinaryGuest}, step{act: unplugNIC, wait: 6 * time.Minute}, step{act: reserve, client: 1}, step{act: startWorkload, client: 1})
	h.clients = append(h.clients, actor{kind: ordinaryGuest, node: 1, bootTime: 10 * time.Second})
	h.policy.LeaseTime = time.Hour
	h.passes(t, "guest", 1)
}

// TestAnsweredGuestGetsCorrectedReservation corrects it at each phase of the node's retries. The server has ignored the guest until then.
func TestAnsweredGuestGetsCorrectedReservation(t *testing.T) {
	for wait := 10 * time.Minute; wait < 15*time.Minute; wait += time.Minute {
		h := historyOf([]clientKind{ordinaryGuest}, step{act: deleteReservation}, step{act: restartVM, wait: wait}, step{act: reserve, wait: 4*time.Minute + 30*time.Second})
		h.isAnswered = true
		h.policy.IgnoresUnknown = true
		h.then(t, func(j *judge, c *client) { j.assertUsable(c) })
	}
}

// then plays a history, and passes its first client to a function that goes on without the judge's rules.
func (h history) then(t *testing.T, goOn func(*judge, *client)) {
	synctest.Test(t, func(t *testing.T) {
		j := newJudge(t, h, slog.New(slog.DiscardHandler))
		for _, s := range h.steps {
			j.step(s)
		}
		goOn(j, j.clients[0])
	})
}

func (j *judge) assertUsable(c *client) {
	j.t.Helper()
	if !c.mayUse(c.Addr()) {
		j.t.Errorf("the guest has %s, but its port has %s", c.Addr(), c.sender().addrs)
	}
}

// TestPortReturnsFromUnusedLease has a second client in a guest get the new reservation's address, and not configure it.
func TestPortReturnsFromUnusedLease(t *testing.T) {
	h := historyOf([]clientKind{onceGuest}, step{act: reserve, addr: 2})
	h.policy.LeaseTime = time.Hour
	askInVain := func(j *judge, c *client) (reserved netip.Addr) {
		reserved = j.dhcp.Addrs[2]
		c.SendStrayDiscover() // This opens the port for the reply.
		time.Sleep(2 * time.Second)
		c.SendStrayRequest(reserved)
		time.Sleep(2 * time.Second)
		if !c.mayUse(reserved) {
			j.t.Fatal("the port has not followed the ACK")
		}
		time.Sleep(13 * time.Second)
		j.assertUsable(c)
		return reserved
	}
	h.then(t, func(j *judge, c *client) {
		askInVain(j, c)
		time.Sleep(time.Until(c.Lease().Expires) - time.Minute)
		j.assertUsable(c)
		time.Sleep(2 * time.Minute)
		if c.mayUse(c.Addr()) {
			j.t.Error("the guest has kept the refused address beyond its lease")
		}
	})
	h.then(t, func(j *judge, c *client) {
		reserved := askInVain(j, c)
		c.ChangeAddr(reserved) // The guest was only slow.
		time.Sleep(3 * time.Second)
		j.assertUsable(c)
		time.Sleep(2 * time.Hour)
		j.assertUsable(c)
	})
}

func TestLaterLeaseOfDeclinedAddressEndsConflict(t *testing.T) {
	simulateLeaseUser(t, false, func(u leaseUser) {
		declined := dhcp.Lease{Expires: u.leaseEnd().Add(-time.Minute)}
		u.daemon.declines.Add(u.vm.record, declined, &conflicts.Error{Addr: u.host.Addr()})
		u.DHCP.Renumber(u.host.MAC)
		u.within(2*simLeaseTime, "the end of the address", func() bool { return !u.hasAddress() })
		u.awaitLeaseProblems(u.vm, time.Minute, podevent.DHCPLeaseLost)
	})
}

// TestLoneGuestChoosesItsLostAddress has a network with learn: all on which no other lease shows the subnet.
func TestLoneGuestChoosesItsLostAddress(t *testing.T) {
	h := historyOf([]clientKind{onceGuest}, step{act: reserve, addr: 2, wait: 3 * caseLeaseTime})
	h.learnsAll = true
	h.clients[0].isQuiet = false
	h.then(t, func(j *judge, c *client) {
		assertPinned := func(when string) {
			if got := c.sender(); got.isOpen || !c.works() {
				j.t.Errorf("%s, the guest uses %s, and its port has %s and is open: %t", when, c.Addr(), got.addrs, got.isOpen)
			}
		}
		assertPinned("after the end of its lease")
		c.SendRelease()
		j.pass(3 * time.Minute)
		assertPinned("after a stray RELEASE")
	})
}

// TestCloneDeclinesUnlessLeaseIsShared has a server that forgets its leases while the clone boots, and then gives it the original's address.
func TestCloneDeclinesUnlessLeaseIsShared(t *testing.T) {
	for name, test := range map[string]struct{ matchesClientID, isSilentAtFirst, hasZones bool }{
		"by MAC address": {}, "by MAC address with zones": {hasZones: true}, "after an outage": {isSilentAtFirst: true}, "by client identifier": {matchesClientID: true},
	} {
		t.Run(name, func(t *testing.T) {
			h := contest(onceGuest, simnet.Policy{LeaseTime: time.Hour, HasPool: true, MatchesClientID: test.matchesClientID})
			h.hasZones = test.hasZones
			h.clients[0].machineID, h.clients[1].machineID = 1, 1
			h.clients[1].bootTime = 20 * time.Second
			h.then(t, func(j *judge, original *client) {
				held, clone := original.Addr(), j.clients[1]
				j.start(clone, j.nodes[1])
				j.dhcp.ForgetLeases()
				j.setController(j.nodes[1].zone, false)
				j.elapse(time.Minute)
				if clone.Addr() != held {
					j.t.Fatalf("the clone has %s, and not the original's %s", clone.Addr(), held)
				}
				if test.isSilentAtFirst {
					j.dhcp.SetCondition(simnet.Silent, true)
				}
				j.setController(j.nodes[1].zone, true)
				j.elapse(time.Minute)
				j.dhcp.SetCondition(simnet.Healthy, true)
				j.elapse(2 * time.Minute)
				clone.Renew()
				j.elapse(30 * time.Second)
				j.assertHas(original, held, true)
				if !test.matchesClientID {
					j.assertHas(clone, held, false)
					return
				}
				j.readWire()
				if j.ledgers[clone].declines[held] > 0 || !slices.Contains(j.reasonsOf(clone), podevent.DHCPClientIDInUse) {
					j.t.Errorf("the node has declined %v, and the clone's entry reports %v", j.ledgers[clone].declines, j.reasonsOf(clone))
				}
			})
		})
	}
}

// TestRefusalShortensNoLeaseOfAnsweredGuest has a migration, whose target learns of the refusal early in the lease.
func TestRefusalShortensNoLeaseOfAnsweredGuest(t *testing.T) {
	migrate := step{act: migrateGuest, migration: migration{copying: time.Second, reporting: time.Second}, wait: time.Minute}
	h := historyOf([]clientKind{staticGuest}, step{act: deleteReservation}, migrate)
	h.isAnswered, h.hasNoObservers = true, true
	h.policy.LeaseTime = time.Hour
	h.then(t, func(j *judge, c *client) {
		j.elapse(55 * time.Minute)
		j.assertUsable(c)
		j.elapse(10 * time.Minute)
		if c.works() {
			j.t.Error("the guest has kept the refused address beyond its lease")
		}
	})
}

// TestCloneOfUnseenGuestDeclinesNoSharedLease has an original whose entry lacks its client identifier.
func TestCloneOfUnseenGuestDeclinesNoSharedLease(t *testing.T) {
	h := contest(onceGuest, simnet.Policy{LeaseTime: time.Hour, HasPool: true, MatchesClientID: true})
	h.clients[0].machineID, h.clients[1].machineID = 1, 1
	h.clients[0].bootTime = 3 * time.Second
	h.steps = []step{{act: startWorkload, wait: 2 * time.Second}, {act: restartDaemon, lasts: 90 * time.Second, wait: 4 * time.Minute}}
	begin := h.steps
	clone := step{act: startWorkload, client: 1, wait: time.Minute}
	restart := step{act: restartDaemon, node: 1, lasts: time.Second, wait: time.Minute}
	h.steps = slices.Concat(begin, []step{clone, restart})
	h.passes(t, "shared lease", 1)

	// Here the server has only lost the holder's lease, so the second guest must get another address.
	h.clients[0].kind = staticGuest
	h.steps = slices.Concat(begin, []step{clone, {act: forgetLeases}, {act: restartClient, client: 1, wait: time.Minute}})
	h.then(t, func(j *judge, holder *client) {
		if j.ledgers[j.clients[1]].declines[holder.Addr()] == 0 {
			j.t.Error("the node has not declined the address of a static guest")
		}
	})
}

// TestSourceOfMigrationRenewsNothing has a source pod that outlasts the renewal time, and a server that then ignores the guest.
func TestSourceOfMigrationRenewsNothing(t *testing.T) {
	slow := migration{copying: 20 * time.Second, lingering: 2 * time.Second, reporting: 12 * time.Second, ending: time.Minute}
	ignore := step{act: impairServer, condition: simnet.Recovering, ofAll: true, wait: 4 * time.Minute}
	h := historyOf([]clientKind{ordinaryGuest}, step{act: migrateGuest, migration: slow, wait: 110 * time.Second}, ignore)
	h.isAnswered = true
	h.passes(t, "answered guest", 1)
}

// TestRefusalAndRestart restarts the holder's daemon at several times after the server's first NAK. The next daemon can't reach the server.
func TestRefusalAndRestart(t *testing.T) {
	restartAfter := func(wait time.Duration) history {
		return history{
			policy:  simnet.Policy{LeaseTime: caseLeaseTime},
			clients: []actor{{kind: onceGuest, hasReservation: true}, {kind: ordinaryGuest, node: 1}},
			steps: []step{
				{act: startWorkload, wait: 2 * time.Second}, {act: reserve, client: 1}, {act: startWorkload, client: 1, wait: wait},
				{act: restartDaemon, lasts: 5 * time.Second}, {act: cutUplink, wait: 6 * time.Minute},
			},
		}
	}
	restartAfter(158*time.Second).passes(t, "before the node knows of the refusal", 1)
	for name, wait := range map[string]time.Duration{"the next check outlasts the lease": 170 * time.Second, "the next check begins after the lease": 175 * time.Second} {
		t.Run(name, func(t *testing.T) {
			restartAfter(wait).then(t, func(j *judge, holder *client) {
				if holder.mayUse(holder.Addr()) || !j.clients[1].works() {
					j.t.Errorf("the refused guest has kept its address, and its entry reports %v", j.reasonsOf(holder))
				}
			})
		})
	}
}

// TestNewcomerWaitsForLeaseFromOVN has a holder whose node reaches the server late in the newcomer's wait. The refusal then leaves the
// holder the lease that OVN has given it, and the newcomer gets the address after that.
func TestNewcomerWaitsForLeaseFromOVN(t *testing.T) {
	h := history{
		policy: simnet.Policy{LeaseTime: longerLease, HasPool: true}, isAnswered: true, hasNoObservers: true,
		clients: []actor{{kind: onceGuest}, {kind: ordinaryGuest, node: 1}},
		steps: []step{
			{act: startWorkload, wait: time.Minute}, {act: cutUplink, wait: longerLease},
			{act: startWorkload, client: 1, wait: 125 * time.Second}, {act: repairUplinks, wait: 6 * time.Minute},
		},
	}
	h.passes(t, "guest", 1)
	h.then(t, func(j *judge, _ *client) {
		if newcomer := j.clients[1]; newcomer.Addr() != j.dhcp.Addrs[0] || !newcomer.works() {
			j.t.Errorf("the newcomer has %s, and its entry reports %v", newcomer.Addr(), j.reasonsOf(newcomer))
		}
	})
}

// TestStationReturnsAfterLongConflict has a pod that takes the MAC address of a station, and ends at several phases of the node's retries.
func TestStationReturnsAfterLongConflict(t *testing.T) {
	for lasts := 8 * time.Minute; lasts < 13*time.Minute; lasts += time.Minute {
		h := history{
			policy: simnet.Policy{LeaseTime: time.Hour, HasPool: true}, hasNoObservers: true, clients: []actor{{kind: stationGuest}},
			steps: []step{
				{act: cutUplink}, {act: startWorkload, wait: 100 * time.Second}, {act: addTwin, lasts: lasts, wait: time.Second},
				{act: repairUplinks, wait: lasts},
			},
		}
		h.then(t, func(j *judge, c *client) {
			if c.works() {
				j.t.Fatal("the pod has not displaced the station")
			}
			j.elapse(4 * time.Minute)
			if !c.works() {
				j.t.Errorf("after a conflict of %v, the station still has no working address", lasts)
			}
		})
	}
}

// TestMigrationGainsNoAddress migrates a client to another zone while it is denied the address of a younger pod, or holds it against one.
func TestMigrationGainsNoAddress(t *testing.T) {
	migrate := step{act: migrateGuest, migration: migration{copying: 20 * time.Second, reporting: time.Second, ending: 30 * time.Second}, wait: 2 * time.Minute}
	for _, kind := range []clientKind{stationGuest, ordinaryGuest} {
		for name, rival := range map[string]int{"rival": 0, "holder": 1} {
			h := historyOf([]clientKind{kind, onceGuest},
				step{act: reserve, client: rival, addr: 1 - rival}, step{act: restartClient, client: rival, wait: 20 * time.Second}, migrate)
			h.hasZones, h.hasNoObservers, h.policy.LeaseTime, h.clients[1].node = true, true, time.Hour, 0
			h.passes(t, string(kind)+" as the "+name, 2)
		}
	}
}

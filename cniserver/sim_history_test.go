// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
)

// history is a site, and what happens there.
type history struct {
	seed       uint64
	policy     simnet.Policy
	isAnswered bool
	hasZones   bool
	// hasNoObservers says that the nodes run only their core, which must keep the same promises.
	hasNoObservers bool
	clients        []actor
	// bystanders is the number of further static guests on the first node. They have reservations, and no step concerns them.
	bystanders int
	steps      []step
}

// actor describes a client. The n-th client may have the reservation of the n-th address from the start.
type actor struct {
	kind           clientKind
	node           int
	hasReservation bool
	// isQuiet says that it sends ARP only when it is asked.
	isQuiet bool
	// probes is simnet.Habits.Probes.
	probes bool
}

// step is an act, and the time that passes after it. An act uses only the fields that it needs.
type step struct {
	act                act
	client, addr, node int
	condition          simnet.Condition
	ofAll              bool
	lasts, wait        time.Duration
	migration          migration
}

type act int

const (
	startWorkload act = iota
	reserve
	deleteReservation
	forgetLeases
	impairServer
	repairServers
	strayDiscover
	strayRequest
	strayRelease
	renewEarly
	rebootGuest
	restartVM
	restartClient
	releaseAndRestartClient
	pauseGuest
	unplugNIC
	migrateGuest
	restartDaemon
	restartController
)

// acts has each act as often as it is to be chosen. The administrator, the servers, the guests and the cluster get about the same share.
var acts = []act{
	reserve, reserve, reserve, reserve, deleteReservation, forgetLeases,
	impairServer, impairServer, impairServer, impairServer, impairServer, repairServers,
	startWorkload, strayDiscover, strayRequest, strayRelease, renewEarly, rebootGuest, restartVM, restartClient, releaseAndRestartClient, pauseGuest, unplugNIC,
	migrateGuest, migrateGuest, migrateGuest, restartDaemon, restartDaemon, restartController,
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// someTime returns a duration between a second and a limit. Each order of magnitude is as likely as any other.
func someTime(r *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(math.Pow(limit.Seconds(), r.Float64())*10) * time.Second / 10
}

func newHistory(seed uint64) history {
	const shortLease, steps = 3 * time.Minute, 7
	r := rand.New(rand.NewPCG(seed, 0))
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	h := history{seed: seed, isAnswered: oneIn(5), hasZones: oneIn(4), policy: simnet.Policy{
		LeaseTime: oneOf(r, shortLease, shortLease, shortLease, 2*shortLease, simnet.Forever),
		IsPair:    oneIn(4), HasPool: oneIn(2), WaitsForHolder: oneIn(2), IgnoresUnknown: oneIn(2), NeedsLease: oneIn(2), Pings: oneIn(2),
	}}
	h.hasNoObservers = seed%4 == 0
	if oneIn(12) {
		h.bystanders = 6
	}
	for i := range 2 + r.IntN(2) {
		kind := oneOf(r, ordinaryGuest, deafGuest, onceGuest, staticGuest, stationGuest, plainPod)
		if i == 0 && kind == plainPod || h.isAnswered && kind == stationGuest {
			kind = staticGuest
		}
		h.clients = append(h.clients, actor{
			kind: kind, node: r.IntN(2), hasReservation: !h.policy.HasPool || oneIn(2), isQuiet: oneIn(3), probes: kind != plainPod && oneIn(3),
		})
		if i < 2 {
			h.steps = append(h.steps, step{act: startWorkload, client: i, wait: someTime(r, 30*time.Second)})
		}
	}
	// A time is either short, or in the order of a lease.
	anyTime := func() time.Duration {
		return oneOf(r, someTime(r, shortLease), shortLease/2+time.Duration(r.IntN(180))*time.Second)
	}
	// Each history has only some of the acts, so that they meet each other more often (swarm testing).
	var chosen []act
	for range 3 + r.IntN(5) {
		chosen = append(chosen, oneOf(r, acts...))
	}
	for range steps {
		s := step{
			act: oneOf(r, chosen...), client: r.IntN(len(h.clients)), addr: r.IntN(len(h.clients) + 1), node: r.IntN(2), ofAll: !oneIn(3),
			condition: oneOf(r, simnet.Silent, simnet.Silent, simnet.Lossy, simnet.Overloaded, simnet.Recovering), lasts: anyTime(), wait: anyTime(),
		}
		s.migration = migration{
			copying: someTime(r, time.Minute), lingering: someTime(r, 5*time.Second), reporting: someTime(r, time.Minute), ending: someTime(r, time.Minute),
		}
		*oneOf(r, &s.migration.sourceAway, &s.migration.targetAway, new(time.Duration)) = s.lasts
		h.steps = append(h.steps, s)
	}
	return h
}

// perform carries out a step, unless it makes no sense at this time.
func (j *judge) perform(s step) {
	c := j.clients[s.client]
	node := j.nodes[s.node]
	switch s.act {
	case startWorkload:
		j.start(c, j.nodes[j.history.clients[s.client].node])
	case reserve:
		j.dhcp.Reserve(c.mac, j.dhcp.Addrs[s.addr])
	case deleteReservation:
		j.dhcp.Reserve(c.mac, netip.Addr{})
	case forgetLeases:
		j.dhcp.ForgetLeases()
	case impairServer:
		j.setServers(s.condition, s.ofAll)
	case repairServers:
		j.setServers(simnet.Healthy, true)
	case restartDaemon:
		j.interrupt(node, s.lasts)
	case restartController:
		j.setController(node.zone, false)
		j.after(s.lasts, func() { j.setController(node.zone, true) })
	default:
		if c.Client != nil && c.kind != plainPod && !c.isUnplugged {
			j.performOnGuest(s, c)
		}
	}
}

func (j *judge) performOnGuest(s step, c *client) {
	switch {
	case s.act == migrateGuest:
		j.migrate(c, s.migration)
	case s.act == unplugNIC && len(c.pods) == 1:
		c.unplug()
	case c.isPaused:
	case s.act == pauseGuest && c.kind != stationGuest: // A silent station is removed.
		c.setPaused(true)
		j.after(s.lasts, func() { c.setPaused(c.isUnplugged) })
	case s.act == strayDiscover:
		j.noteStartOver(c)
		c.SendStrayDiscover()
	case s.act == strayRequest:
		j.noteStartOver(c)
		c.SendStrayRequest(j.unleased[s.node])
	case s.act == restartVM:
		if node := j.nodes[s.node]; len(c.pods) == 1 && node.canAdd() && c.home.node.canAdd() {
			j.noteEnd(c)
			j.restart(c, node)
		}
	case c.kind == staticGuest:
	case s.act == rebootGuest:
		c.Reboot()
	case s.act == strayRelease:
		j.noteRelease(c)
		c.SendRelease()
	case s.act == renewEarly && c.kind != onceGuest:
		c.Renew()
	case s.act == releaseAndRestartClient:
		j.noteRelease(c)
		c.SendRelease()
		c.Restart()
	case s.act == restartClient:
		c.Restart()
	}
}

func (s step) String() string {
	who, node := string(rune('a'+s.client)), clusterNodes[s.node]
	servers := "the first server"
	if s.ofAll {
		servers = "every server"
	}
	text := map[act]string{
		startWorkload:           who + " starts",
		reserve:                 fmt.Sprintf("address %d is reserved for %s", s.addr+1, who),
		deleteReservation:       "the reservation for " + who + " is deleted",
		forgetLeases:            "the servers forget all leases",
		impairServer:            fmt.Sprintf("%s is %s", servers, s.condition),
		repairServers:           "every server is healthy",
		strayDiscover:           who + " sends a stray DISCOVER",
		strayRequest:            who + " sends a stray REQUEST for " + [...]string{"an unused address", "an address of another subnet"}[s.node],
		rebootGuest:             who + " reboots, and asks for its address again",
		restartVM:               fmt.Sprintf("%s stops, and starts on %s", who, node),
		strayRelease:            who + " sends a stray RELEASE",
		renewEarly:              who + " renews",
		restartClient:           who + " restarts its DHCP client",
		releaseAndRestartClient: who + " releases its lease and restarts its DHCP client",
		pauseGuest:              fmt.Sprintf("%s is paused for %v", who, s.lasts),
		unplugNIC:               "the NIC of " + who + " is unplugged",
		migrateGuest:            fmt.Sprintf("%s migrates (%v)", who, s.migration),
		restartDaemon:           fmt.Sprintf("the daemon of %s is down for %v", node, s.lasts),
		restartController:       fmt.Sprintf("the controller of %s is down for %v", node, s.lasts),
	}[s.act]
	return fmt.Sprintf("%s, and %v pass", text, s.wait)
}

func (m migration) String() string {
	text := fmt.Sprintf("switchover after %v, source's QEMU ends %v later, arrival reported after %v, source pod ends after %v", m.copying, m.lingering, m.reporting, m.reporting+m.lingering+m.ending)
	if m.sourceAway > 0 {
		text += fmt.Sprint(", source's daemon down for ", m.sourceAway)
	}
	if m.targetAway > 0 {
		text += fmt.Sprint(", target's daemon down for ", m.targetAway)
	}
	return text
}

func (h history) String() string {
	lines := []string{fmt.Sprintf("The server is %+v. OVN answers guests: %t. Each node is a zone: %t. Bystanders: %d.", h.policy, h.isAnswered, h.hasZones, h.bystanders)}
	if h.hasNoObservers {
		lines = append(lines, "All observers are turned off.")
	}
	for i, c := range h.clients {
		if !slices.ContainsFunc(h.steps, func(s step) bool { return s.act == startWorkload && s.client == i }) {
			continue
		}
		line := fmt.Sprintf("%c is %s on %s", 'a'+i, c.kind, clusterNodes[c.node])
		if c.hasReservation {
			line += fmt.Sprint(", with the reservation of address ", i+1)
		}
		if c.isQuiet {
			line += ", and is quiet"
		}
		if c.probes {
			line += ", and probes a new address"
		}
		lines = append(lines, line+".")
	}
	for i, s := range h.steps {
		lines = append(lines, fmt.Sprintf("%d. %v.", i+1, s))
	}
	return strings.Join(lines, "\n")
}

// simpler returns the histories that lack one step or one peculiarity.
func (h history) simpler() (all []history) {
	vary := func(change func(*history)) {
		other := h
		other.steps = slices.Clone(h.steps)
		change(&other)
		if other.String() != h.String() {
			all = append(all, other)
		}
	}
	for i, s := range slices.Backward(h.steps) {
		vary(func(h *history) { h.steps = slices.Delete(h.steps, i, i+1) })
		if i > 0 {
			vary(func(h *history) {
				h.steps[i-1].wait += s.wait
				h.steps = slices.Delete(h.steps, i, i+1)
			})
		}
		vary(func(h *history) { h.steps[i].migration.sourceAway, h.steps[i].migration.targetAway = 0, 0 })
	}
	vary(func(h *history) { h.bystanders = 0 })
	vary(func(h *history) { h.isAnswered = false })
	vary(func(h *history) { h.hasZones = false })
	vary(func(h *history) { h.policy.IsPair = false })
	vary(func(h *history) { h.policy.WaitsForHolder = false })
	vary(func(h *history) { h.policy.IgnoresUnknown = false })
	vary(func(h *history) { h.policy.NeedsLease = false })
	vary(func(h *history) { h.policy.Pings = false })
	return all
}

// shrunk returns the simplest history for which fails still holds.
func (h history) shrunk(fails func(history) bool) history {
	for {
		candidates := h.simpler()
		i := slices.IndexFunc(candidates, fails)
		if i < 0 {
			return h
		}
		h = candidates[i]
	}
}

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
	// learnsAll says that the network has learn: all.
	learnsAll bool
	// hasOldState says that the first restart of the first node's daemon is an upgrade from format 9.
	hasOldState bool
	// hasNoObservers says that the nodes run only their core, which must keep the same promises.
	hasNoObservers bool
	// hasRealCalls says that all pods get the real ADD and DEL, and that the daemons keep the leases of plain pods.
	hasRealCalls bool
	clients      []actor
	outsiders    []outsider
	// bystanders is the number of further static guests on the first node. They have reservations, and no step concerns them.
	bystanders int
	steps      []step
}

// actor describes a client. The n-th client may have the reservation of the n-th address from the start.
type actor struct {
	kind           clientKind
	node           int
	hasReservation bool
	// isHeir says that the first address is reserved for it before it starts.
	isHeir bool
	// isQuiet says that it sends ARP only when it is asked.
	isQuiet bool
	// probes is simnet.Habits.Probes.
	probes bool
	// wantsBroadcast is simnet.Habits.WantsBroadcast.
	wantsBroadcast bool
	// machineID is what its client identifier is made of, or 0 if it sends none. A clone has that of its original.
	machineID byte
	// bootTime is client.bootTime.
	bootTime time.Duration
	// hasDerivedMAC is client.hasDerivedMAC.
	hasDerivedMAC bool
}

func (a actor) habits() simnet.Habits {
	habits := simnet.Habits{Probes: a.probes, WantsBroadcast: a.wantsBroadcast}
	if a.machineID != 0 {
		// This is systemd-networkd's form: an IAID, and a DUID with its enterprise number (RFC 4361, 6.1).
		habits.ClientID = string([]byte{255, 0, 0, 0, 1, 0, 2, 0, 0, 0xab, 0x11, 0, 0, 0, 0, 0, 0, 0, a.machineID})
	}
	return habits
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
	chooseAddress
	addTwin
	cutUplink
	repairUplinks
	choosePoolAddress
	recreatePod
	copyMACForPod
	copyMACForVM
	migrateGuest
	restartDaemon
	hangDaemon
	restartController
)

// acts has each act as often as it is to be chosen. The administrator, the servers, the guests and the cluster get about the same share.
var acts = []act{
	reserve, reserve, reserve, reserve, deleteReservation, forgetLeases,
	impairServer, impairServer, impairServer, impairServer, impairServer, repairServers,
	startWorkload, strayDiscover, strayRequest, strayRelease, renewEarly, rebootGuest, restartVM, restartClient, releaseAndRestartClient, pauseGuest, unplugNIC,
	restartClient, chooseAddress, addTwin, cutUplink, cutUplink, cutUplink, repairUplinks,
	migrateGuest, migrateGuest, migrateGuest, migrateGuest, restartDaemon, restartDaemon, restartDaemon, restartDaemon, restartController, restartController,
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// someTime returns a duration between a second and a limit. Each order of magnitude is as likely as any other.
func someTime(r *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(math.Pow(limit.Seconds(), r.Float64())*10) * time.Second / 10
}

func oneIn(r *rand.Rand, n int) bool { return r.IntN(n) == 0 }

// A short lease ends within repairTime, and a longer one outlasts it.
const shortLease, longerLease = 3 * time.Minute, 12 * time.Minute

// anyTime returns a time that is either short, or in the order of a lease that can end within the history.
func (h *history) anyTime(r *rand.Rand) time.Duration {
	lease := shortLease
	if h.policy.LeaseTime == longerLease {
		lease = longerLease
	}
	return oneOf(r, someTime(r, shortLease), lease/2+time.Duration(r.Int64N(int64(lease))).Round(time.Second))
}

func newHistory(seed uint64) history {
	r := rand.New(rand.NewPCG(seed, 0))
	h := newSite(r)
	h.seed = seed
	h.hasNoObservers = seed%4 == 0
	// Each history has only some of the acts, so that they meet each other more often (swarm testing).
	var chosen []act
	for range 3 + r.IntN(5) {
		chosen = append(chosen, oneOf(r, acts...))
	}
	steps := 7
	if oneIn(r, 3) {
		// Chance alone rarely makes an address change hands while a part of the cluster is away.
		h.makeRivals(r)
		chosen = append(chosen[:1], restartDaemon, restartController, cutUplink)
		steps = 3
	}
	for range steps {
		h.steps = append(h.steps, h.newStep(r, oneOf(r, chosen...)))
	}
	h.addStarts(r)
	return h
}

// newSite returns a history without steps.
func newSite(r *rand.Rand) history {
	h := history{isAnswered: oneIn(r, 5), hasZones: oneIn(r, 3), hasOldState: oneIn(r, 4), policy: simnet.Policy{
		LeaseTime: oneOf(r, shortLease, shortLease, shortLease, shortLease, longerLease, time.Hour, simnet.Forever),
		IsPair:    oneIn(r, 4), HasPool: oneIn(r, 2), WaitsForHolder: oneIn(r, 2), IgnoresUnknown: oneIn(r, 2), NeedsLease: oneIn(r, 2), Pings: oneIn(r, 2),
		MatchesClientID: oneIn(r, 3), IsRelayed: oneIn(r, 4),
	}}
	h.learnsAll = !h.isAnswered && oneIn(r, 6)
	if oneIn(r, 12) {
		h.bystanders = 6
	}
	hasClones := oneIn(r, 4)
	for i := range 2 + r.IntN(2) {
		kind := oneOf(r, ordinaryGuest, deafGuest, onceGuest, staticGuest, stationGuest, plainPod)
		if i == 0 && kind == plainPod || h.isAnswered && kind == stationGuest {
			kind = staticGuest
		}
		a := actor{kind: kind, node: r.IntN(2), hasReservation: !h.policy.HasPool || oneIn(r, 2), isQuiet: oneIn(r, 3), isHeir: i > 0 && oneIn(r, 3)}
		if kind != plainPod {
			a.probes = oneIn(r, 3)
			a.wantsBroadcast = oneIn(r, 2)
			a.machineID = oneOf(r, 0, byte(1+i))
			a.bootTime = oneOf(r, 0, 0, someTime(r, time.Minute))
		}
		if kind != plainPod && hasClones {
			a.machineID = 1
		}
		h.clients = append(h.clients, a)
	}
	return h
}

// makeRivals leaves two clients on different nodes. The first clings to its address, which the server is likely to give to the second.
func (h *history) makeRivals(r *rand.Rand) {
	h.policy.LeaseTime = oneOf(r, shortLease, longerLease)
	h.hasZones = oneIn(r, 2)
	h.clients = h.clients[:2]
	holder, rival := &h.clients[0], &h.clients[1]
	holder.kind = oneOf(r, deafGuest, onceGuest, onceGuest, staticGuest)
	holder.hasReservation = !h.policy.HasPool
	rival.kind = oneOf(r, rival.kind, ordinaryGuest)
	rival.node = 1 - holder.node
	rival.hasReservation = false
	rival.isHeir = !h.policy.HasPool || oneIn(r, 3)
}

func (h *history) newStep(r *rand.Rand, a act) step {
	s := step{
		act: a, client: r.IntN(len(h.clients)), addr: r.IntN(len(h.clients) + 1), node: r.IntN(2), ofAll: !oneIn(r, 3),
		condition: oneOf(r, simnet.Silent, simnet.Silent, simnet.Lossy, simnet.Overloaded, simnet.Recovering), lasts: h.anyTime(r), wait: h.anyTime(r),
	}
	if oneIn(r, 2) { // Most faults need several mishaps of one client.
		s.client, s.node = 0, h.clients[0].node
	}
	if oneIn(r, 3) { // The next step then comes during the outage.
		s.lasts += s.wait
	}
	s.migration = migration{
		copying: someTime(r, time.Minute), lingering: someTime(r, 5*time.Second), reporting: someTime(r, time.Minute), ending: someTime(r, time.Minute),
		isCancelled: oneIn(r, 4),
	}
	*oneOf(r, &s.migration.sourceAway, &s.migration.targetAway, new(time.Duration)) = s.lasts
	return s
}

// addStarts starts the first client before all steps. Each other one may be a newcomer, which finds what the steps have left.
func (h *history) addStarts(r *rand.Rand) {
	for i, c := range slices.Backward(h.clients) {
		at := 0
		if i > 0 && !oneIn(r, 3) {
			at = r.IntN(len(h.steps) + 1)
		}
		h.steps = slices.Insert(h.steps, at, step{act: startWorkload, client: i, wait: someTime(r, 30*time.Second)})
		if c.isHeir {
			h.steps = slices.Insert(h.steps, r.IntN(at+1), step{act: reserve, client: i, wait: h.anyTime(r)})
		}
	}
}

// perform carries out a step, unless it makes no sense at this time.
func (j *judge) perform(s step) {
	c := j.clients[s.client]
	node := j.nodes[s.node]
	switch s.act {
	case startWorkload:
		node = j.nodes[j.history.clients[s.client].node]
		j.start(c, node)
		if !node.canAdd() {
			j.after(10*time.Second, func() { j.perform(s) }) // The kubelet tries again.
		}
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
	case restartDaemon, hangDaemon: // A daemon that hangs does nothing until it is killed, and starts again.
		j.interrupt(node, s.lasts)
	case recreatePod:
		if c.kind == plainPod && c.runs() && !c.hasDerivedMAC && node.canAdd() && c.home.node.canAdd() {
			j.noteEnd(c)
			j.restart(c, node)
		}
	case copyMACForPod, copyMACForVM:
		j.copyMAC(s.act == copyMACForVM, node, s.lasts)
	case restartController:
		j.setController(node.zone, false)
		j.after(s.lasts, func() { j.setController(node.zone, true) })
	case cutUplink:
		node.setCutOff(true)
	case repairUplinks:
		for _, n := range j.nodes {
			n.setCutOff(false)
		}
	case addTwin:
		j.addTwin(c, node, s.lasts)
	default:
		if c.runs() && c.kind != plainPod && !c.isBooting {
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
	case s.act == chooseAddress:
		if c.kind == staticGuest && j.history.learnsAll {
			c.ChangeAddr(j.NewAddr())
		}
	case s.act == choosePoolAddress:
		if free := j.unusedOf(j.dhcp.Addrs); c.kind == staticGuest && j.history.learnsAll && len(free) > 0 {
			c.ChangeAddr(free[s.addr%2%len(free)])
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
		chooseAddress:           who + " chooses an unused address",
		choosePoolAddress:       who + " sets an unused address of the pool",
		recreatePod:             fmt.Sprintf("the pod %s is deleted, and created with the same MAC address on %s", who, node),
		copyMACForPod:           fmt.Sprintf("a pod on %s asks for the MAC address of an outside DHCP client for %v", node, s.lasts),
		copyMACForVM:            fmt.Sprintf("a VM on %s asks for the MAC address of an outside DHCP client for %v", node, s.lasts),
		hangDaemon:              fmt.Sprintf("the daemon of %s hangs for %v", node, s.lasts),
		addTwin:                 fmt.Sprintf("a pod on %s asks for the MAC address of %s for %v", node, who, s.lasts),
		cutUplink:               node + " loses its VLAN",
		repairUplinks:           "every node has its VLAN",
		migrateGuest:            fmt.Sprintf("%s migrates (%v)", who, s.migration),
		restartDaemon:           fmt.Sprintf("the daemon of %s is down for %v", node, s.lasts),
		restartController:       fmt.Sprintf("the controller of %s is down for %v", node, s.lasts),
	}[s.act]
	return fmt.Sprintf("%s, and %v pass", text, s.wait)
}

func (m migration) String() string {
	text := fmt.Sprintf("switchover after %v, source's QEMU ends %v later, arrival reported after %v, source pod ends after %v", m.copying, m.lingering, m.reporting, m.reporting+m.lingering+m.ending)
	if m.isCancelled {
		text = fmt.Sprintf("cancelled after %v, target pod ends %v later", m.copying, m.ending)
	}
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
	if h.learnsAll {
		lines = append(lines, "The network has learn: all.")
	}
	if h.hasOldState {
		lines = append(lines, "The first restart of "+clusterNodes[0]+" is an upgrade.")
	}
	for _, o := range h.outsiders {
		lines = append(lines, o.String())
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
		if c.wantsBroadcast {
			line += ", and asks for broadcast replies"
		}
		if c.machineID != 0 {
			line += fmt.Sprint(", and has the machine ID ", c.machineID)
		}
		if c.hasDerivedMAC {
			line += ", and asks for no MAC address"
		}
		if c.bootTime > 0 {
			line += fmt.Sprint(", and boots for ", c.bootTime)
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
		other.clients = slices.Clone(h.clients)
		other.outsiders = slices.Clone(h.outsiders)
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
	for i := range h.clients {
		vary(func(h *history) { h.clients[i].machineID = 0 })
		vary(func(h *history) { h.clients[i].bootTime = 0 })
		vary(func(h *history) { h.clients[i].wantsBroadcast = false })
	}
	for i := range h.outsiders {
		vary(func(h *history) { h.outsiders = slices.Delete(h.outsiders, i, i+1) })
	}
	vary(func(h *history) { h.bystanders = 0 })
	vary(func(h *history) { h.learnsAll = false })
	vary(func(h *history) { h.hasOldState = false })
	vary(func(h *history) { h.policy.MatchesClientID = false })
	vary(func(h *history) { h.policy.IsRelayed = false })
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

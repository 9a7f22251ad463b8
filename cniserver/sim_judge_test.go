// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// The judge checks docs/concepts/leases.md in random histories. It learns who is entitled to an address from the DHCP exchanges and
// from what the guests do, and who may use one from OVN's rows. The quotations are from that page.

// TestLeaseHistories shows a failed history in its simplest form. With SHRINK=off, it only names the broken rule.
func TestLeaseHistories(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	seed.Each(t, 60, func(t *testing.T, chosen uint64) {
		h := newHistory(chosen)
		first := play(t, h, false)
		if first.rule == "" {
			return
		}
		if os.Getenv("SHRINK") == "off" {
			t.Fatal(first.String())
		}
		last := first
		h = h.shrunk(func(simpler history) bool {
			v := play(t, simpler, true)
			if v.rule == first.rule {
				last = v
			}
			return v.rule == first.rule
		})
		t.Errorf("%v\n%v\nThe log:\n%s", last, h, last.log)
	})
}

// verdict is the zero value if a history has broken no rule.
type verdict struct {
	rule, detail, log string
}

func (v verdict) String() string { return v.rule + ": " + v.detail }

const (
	// lookInterval is the longest time between two checks. Each change of a port or a client's lease causes another.
	lookInterval = 10 * time.Second
	// rounding is the precision of a lease's end.
	rounding = 2 * time.Second
	// writeTime is how long a node may take to record what it has seen, if a write fails.
	writeTime = 15 * time.Second
	// repairTime is how long things may be wrong once nothing is in the way: "a corrected reservation takes effect within three
	// minutes". Before that, the node may take a minute to find that another guest has left the address.
	repairTime = 4*time.Minute + 30*time.Second
)

type judge struct {
	*cluster
	history history
	verdict verdict
	ledgers map[*client]*ledger
	// since has the time from which each condition that must not last has held.
	since map[condition]time.Time
	// disturbed is the last time at which a daemon or controller was down, or a server impaired. acted is that of the last step
	// that was no restart or migration.
	disturbed, acted time.Time
	// mayBeRecovering has the servers that have been impaired, and have served no client of a node since.
	mayBeRecovering map[serverOfNode]bool
	// unleased are two addresses that no server leases: one of the subnet, and one of another.
	unleased [2]netip.Addr
}

type serverOfNode struct {
	server netip.Addr
	node   *clusterNode
}

type condition struct {
	rule   string
	client *client
}

// ledger is what the judge knows about a client.
type ledger struct {
	// own is the client's latest lease, and held the address that its port was last pinned to while the client had it.
	own  simnet.Lease
	held netip.Addr
	// keeps says that the client has not left or rightly lost held since.
	keeps bool
	// grants has the latest ACK for each address, to the client or to a node in its name.
	grants map[netip.Addr]grant
	// given is the end of the lease that the guest was given for held.
	given time.Time
	// isObjectedTo says that the lease's server has refused or ignored a request for held since it has last granted one.
	// isRefused says that this has begun with a NAK or another offer. reconciled is when an ACK has last ended the objection.
	isObjectedTo, isRefused bool
	reconciled              time.Time
	// objections has each address that any server has ever refused or ignored for the client.
	objections map[netip.Addr]bool
	// hasStartedOver says that the guest has begun an exchange or sent a RELEASE, and that its node may not know whether it has left held.
	// hasReleased says that it has sent a RELEASE since it has last got a lease itself.
	hasStartedOver, hasReleased bool
	// awaitsRecovery says that the guest was overdue during the outage from which its server is recovering.
	awaitsRecovery bool
	// handedOver is when the guest has last migrated, or its daemon has started or stopped. findings are those from before.
	handedOver time.Time
	// isUnwatched says that the daemon has been down since then.
	isUnwatched bool
	// assumed is the end of the lease that a node may assume since a handover.
	assumed  time.Time
	findings *string
	// chatted is when the client has last sent ARP unasked, and attended when it was last plugged in.
	chatted, attended time.Time
}

func newLedger() *ledger {
	return &ledger{grants: map[netip.Addr]grant{}, objections: map[netip.Addr]bool{}}
}

type grant struct {
	simnet.Lease
	// isSeen says that the client's node could see it. isPending says that a node has got it, and may have yet to record it.
	isSeen, isPending bool
}

// play runs a history, repairs everything, and waits for the consequences.
func play(t *testing.T, h history, isLogged bool) (v verdict) {
	var log strings.Builder
	handler := slog.DiscardHandler
	if isLogged {
		handler = slog.NewTextHandler(&log, nil)
	}
	synctest.Test(t, func(t *testing.T) {
		j := newJudge(t, h, slog.New(handler))
		for _, s := range h.steps {
			j.step(s)
		}
		j.step(step{act: repairServers, wait: time.Minute})
		for end := time.Now().Add(2 * repairTime); j.isUnsettled() && time.Now().Before(end); {
			j.pass(lookInterval)
		}
		v = j.verdict
	})
	v.log = log.String()
	return v
}

func newJudge(t *testing.T, h history, log *slog.Logger) *judge {
	j := &judge{cluster: newCluster(t, h, log), history: h, ledgers: map[*client]*ledger{}, since: map[condition]time.Time{}}
	j.mayBeRecovering = map[serverOfNode]bool{}
	j.unleased = [...]netip.Addr{j.NewAddr(), netip.MustParseAddr("203.0.113.9")}
	j.beforeChange = j.readWire
	j.onHandover = j.noteHandover
	for i, a := range h.clients {
		c := j.addClient(a.kind)
		c.probes = a.probes
		j.ledgers[c] = newLedger()
		if a.hasReservation {
			j.dhcp.Reserve(c.mac, j.dhcp.Addrs[i])
		}
	}
	for range h.bystanders {
		c := j.addClient(staticGuest)
		j.ledgers[c] = newLedger()
		j.dhcp.Reserve(c.mac, j.NewAddr())
		j.start(c, j.nodes[0])
	}
	return j
}

func (j *judge) step(s step) {
	if j.verdict.rule != "" {
		return
	}
	j.log.Info("STEP", "text", s)
	if s.act < migrateGuest {
		j.acted = time.Now()
	}
	j.perform(s)
	j.pass(s.wait)
}

// isUnsettled reports whether something is yet to happen, or to end.
func (j *judge) isUnsettled() bool {
	return j.verdict.rule == "" && len(j.agenda)+len(j.since) > 0
}

func (j *judge) pass(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && j.verdict.rule == ""; {
		j.look()
		j.advance(time.Now().Add(min(lookInterval, time.Until(end))))
	}
	j.look()
}

func (j *judge) fail(rule, format string, args ...any) {
	if j.verdict.rule == "" {
		j.verdict = verdict{rule: rule, detail: time.Now().UTC().Format("at 15:04:05, ") + fmt.Sprintf(format, args...)}
		for _, c := range j.clients {
			for _, l := range c.pods {
				j.log.Info("VERDICT", "pod", l.name, "annotation", strings.ReplaceAll(j.api.Pod(l.name).Annotations[podnet.Annotation], `"`, ""))
			}
		}
	}
}

// lasts reports whether a condition has held for longer than a limit.
func (j *judge) lasts(limit time.Duration, rule string, c *client, holds bool) bool {
	key := condition{rule, c}
	if !holds {
		delete(j.since, key)
		return false
	}
	j.since[key] = cmp.Or(j.since[key], time.Now())
	return time.Since(j.since[key]) >= limit
}

func (j *judge) nameOf(addr netip.Addr) string {
	return fmt.Sprintf("address %d (%s)", slices.Index(j.dhcp.Addrs, addr)+1, addr)
}

// look brings the ledgers up to date, and checks all rules.
func (j *judge) look() {
	j.readWire()
	if !j.dhcp.AreAll(simnet.Healthy) || !j.nodes[0].canAdd() || !j.nodes[1].canAdd() {
		j.disturbed = time.Now()
	}
	started := slices.DeleteFunc(slices.Clone(j.clients), func(c *client) bool { return c.Client == nil })
	for _, c := range started {
		j.follow(c)
	}
	for _, c := range started {
		j.checkOneOwner(c)
		j.checkKeeps(c)
		j.checkGets(c)
		j.checkPinned(c)
		j.checkFindings(c)
		j.checkBlame(c)
	}
}

// readWire enters the exchanges with the servers into the ledgers.
func (j *judge) readWire() {
	for _, x := range j.dhcp.TakeExchanges() {
		i := slices.IndexFunc(j.clients, func(c *client) bool { return c.mac.String() == x.Client })
		if i < 0 {
			continue
		}
		c := j.clients[i]
		l := j.ledgers[c]
		j.log.Info("WIRE", "at", x.At.UTC().Format("15:04:05.0"), "client", c.name, "byClient", x.IsByClient, "request", x.Request, "addr", x.Addr, "server", x.Server, "reply", x.Reply)
		l.objections[x.Addr] = l.objections[x.Addr] || x.Objects
		switch {
		case x.Request == dhcpv4.MessageTypeDecline:
			j.checkDecline(c, x)
		case x.Reply == dhcpv4.MessageTypeAck:
			j.checkRenewal(c, x)
			lease := simnet.Lease{Addr: x.Addr, Server: x.Server, Granted: x.At, Expires: x.At.Add(j.dhcp.LeaseTime)}
			isWatched := !c.home.node.isDown && (c.kind != stationGuest || c.home.node.canAdd()) // The controller has to admit a station first.
			l.grants[x.Addr] = grant{Lease: lease, isSeen: !x.IsByClient || c.kind == plainPod || isWatched, isPending: !x.IsByClient}
			if x.Addr == l.held && l.grants[x.Addr].isSeen && l.isObjectedTo {
				l.isObjectedTo, l.isRefused, l.reconciled = false, false, x.At
			}
			l.awaitsRecovery = false
			delete(j.mayBeRecovering, serverOfNode{x.Server, c.home.node})
		case x.Request == dhcpv4.MessageTypeRelease, x.Addr != l.held, !x.Objects:
		case x.IsRecovering && l.awaitsRecovery:
		case l.isObjectedTo:
		default:
			// "A refusal from a server with another IP address doesn't count." The node may not have heard of the last grant.
			l.isObjectedTo = x.Server == l.grants[x.Addr].Server || !l.isCertain(x.Addr)
			l.isRefused = l.isObjectedTo && x.Reply != dhcpv4.MessageTypeNone
		}
	}
}

// isCertain reports whether the guest's node must know of the latest grant of an address.
func (l *ledger) isCertain(addr netip.Addr) bool {
	g := l.grants[addr]
	return g.isSeen && l.handedOver.Sub(g.Granted).Abs() > writeTime
}

// follow enters what a client has done, and makes a busy one send ARP.
func (j *judge) follow(c *client) {
	l := j.ledgers[c]
	addr := c.Addr()
	if !j.dhcp.AreAll(simnet.Healthy) {
		j.mayBeRecovering[serverOfNode{l.grants[addr].Server, c.home.node}] = true
	}
	if !c.isUnplugged {
		l.attended = time.Now()
	}
	if addr.IsValid() && j.isBusy(c) && time.Since(l.chatted) >= 40*time.Second {
		l.chatted = time.Now()
		c.SendRequest(j.Gateway.Addr())
	}
	// "The guest leaves it: it takes another, ... or no longer answers ARP after a RELEASE or a DISCOVER."
	if addr != l.held || c.isUnplugged || l.hasStartedOver && c.isPaused {
		l.keeps = false
	}
	own := c.Lease()
	isNewLease := own != l.own && own.Addr.IsValid()
	l.own = own
	if isNewLease && !c.home.node.isDown {
		l.hasStartedOver, l.hasReleased = false, false
	}
	isPinned := !c.sender().isOpen && c.mayUse(addr)
	if j.lasts(2*writeTime, "pinned again", c, l.hasStartedOver && !l.hasReleased && l.keeps && isPinned && c.home.node.canAdd()) {
		l.hasStartedOver = false
	}
	g := l.grants[addr]
	isBacked := g.isSeen && time.Now().Before(g.Expires) && !(l.held == addr && l.isObjectedTo) && !l.hasStartedOver
	if j.lasts(writeTime, "pinned", c, !l.keeps && isBacked && isPinned && !c.isPaused && c.home.node.canAdd()) {
		l.held, l.keeps, l.isObjectedTo, l.given = addr, true, false, own.Expires
	}
	switch {
	case addr != l.held:
	case isNewLease:
		l.given = own.Expires
	case g.isPending && time.Since(g.Granted) > writeTime:
		if l.isCertain(addr) && len(c.pods) == 1 && !j.isAnswered && g.Expires.After(l.given) && !l.hasStartedOver {
			l.given = g.Expires
		}
		g.isPending = false
		l.grants[addr] = g
	}
}

func (j *judge) isBusy(c *client) bool {
	i := slices.Index(j.clients, c)
	return i < len(j.history.clients) && !j.history.clients[i].isQuiet && !c.isPaused
}

func (j *judge) noteStartOver(c *client) {
	j.ledgers[c].hasStartedOver = true
	delete(j.since, condition{"pinned again", c})
}

// noteRelease ends the lease that the guest was given, unless that is from OVN, which ignores a RELEASE.
func (j *judge) noteRelease(c *client) {
	j.noteStartOver(c)
	if l := j.ledgers[c]; !j.isAnswered {
		l.hasReleased, l.given = true, time.Time{}
	}
}

// noteEnd forgets all that a VM has had in its pod. Only the server remembers its lease.
func (j *judge) noteEnd(c *client) {
	j.readWire()
	l := j.ledgers[c]
	for addr, g := range l.grants {
		g.isSeen = false
		l.grants[addr] = g
	}
	*l = ledger{grants: l.grants, objections: l.objections, given: l.given, attended: time.Now()}
	maps.DeleteFunc(j.since, func(key condition, _ time.Time) bool { return key.client == c })
}

// setServers changes the servers' condition. One that recovers from an outage answers no client, so it is still silent.
// But a node that has not met the outage can't tell it from one that "answers others but ignores the guest".
func (j *judge) setServers(to simnet.Condition, ofAll bool) {
	for c, l := range j.ledgers {
		_, isOverdue := j.since[condition{"overdue", c}]
		hasMetOutage := isOverdue && j.lasts(2*time.Minute, "overdue", c, true)
		l.awaitsRecovery = to == simnet.Recovering && ofAll && (hasMetOutage || l.awaitsRecovery)
	}
	j.dhcp.SetCondition(to, ofAll)
}

// checkOneOwner checks that no two ports may use one address. The controllers of two zones need a moment to learn of each other.
func (j *judge) checkOneOwner(c *client) {
	const rule = "no two ports may use one address"
	uses := func(c *client, addr netip.Addr) bool {
		return slices.ContainsFunc(c.pods, func(l *launcher) bool {
			return slices.Contains(l.node.zone.portOf(l.name).senders[c.mac.String()].addrs, addr)
		})
	}
	i := slices.IndexFunc(j.dhcp.Addrs, func(addr netip.Addr) bool {
		return uses(c, addr) && slices.ContainsFunc(j.clients, func(other *client) bool { return other != c && uses(other, addr) })
	})
	var limit time.Duration
	if j.history.hasZones {
		limit = 5 * time.Second
	}
	if j.lasts(limit, rule, c, i >= 0 && j.nodes[0].zone.stop != nil && j.nodes[1].zone.stop != nil) {
		j.fail(rule, "%s shares %s", c.name, j.nameOf(j.dhcp.Addrs[i]))
	}
}

// checkKeeps checks the table of "A running VM keeps its address".
func (j *judge) checkKeeps(c *client) {
	l := j.ledgers[c]
	isOverdue := l.keeps && time.Now().After(l.grants[l.held].Expires) && !l.isObjectedTo
	j.lasts(0, "overdue", c, isOverdue && j.dhcp.AreAll(simnet.Silent) && !c.home.node.isDown && len(c.pods) == 1)
	if !l.keeps || c.mayUse(l.held) {
		return
	}
	l.keeps = false
	// With ipam.answer, "a guest keeps a refused address until the lease that OVN gave it runs out". Otherwise the server's lease counts.
	if end := l.grants[l.held].Expires; j.isAnswered && !l.isRefused && end.Before(l.given) {
		l.given = end
	}
	isJustOver := time.Since(l.reconciled) < writeTime
	switch {
	case c.kind == plainPod:
	case time.Until(l.given) > rounding && !(j.isAnswered && isJustOver):
		j.fail("a guest keeps its address until its lease runs out", "%s has lost %s with %v left", c.name, j.nameOf(l.held), time.Until(l.given).Round(time.Second))
	case !l.isObjectedTo && !isJustOver:
		j.fail("a guest keeps its address while its server doesn't object", "%s has lost %s", c.name, j.nameOf(l.held))
	}
}

// mayKeep reports whether a client may still be entitled to an address.
func (j *judge) mayKeep(c *client, addr netip.Addr) bool {
	if c.Client == nil {
		return false
	}
	l := j.ledgers[c]
	if c.kind == plainPod {
		return c.Addr() == addr
	}
	g, wasGranted := l.grants[addr]
	end := g.Expires
	if j.isAnswered {
		end = end.Add(j.dhcp.LeaseTime / 4) // This is the longest lease that OVN gives.
	}
	if l.assumed.After(end) {
		end = l.assumed
	}
	// "After an outage, the node concludes that the server ignores a guest only when the server has served another client on the node".
	isSilent := j.mayBeRecovering[serverOfNode{g.Server, c.home.node}] && !l.isRefused && c.Addr() == addr
	return wasGranted && !c.isUnplugged && c.mayUse(addr) && (time.Now().Before(end) || isSilent || j.dhcp.Backs(c.mac, addr)) && !j.hasLeft(c, addr)
}

// hasLeft reports whether a guest has given up an address in a way that its node has seen.
func (j *judge) hasLeft(c *client, addr netip.Addr) bool {
	l := j.ledgers[c]
	return c.Addr() != addr && !j.isAnswered && !c.isPaused && c.kind != staticGuest && l.grants[c.Addr()].isSeen
}

// checkGets checks that a client gets to use an address that the server backs, if nobody else is entitled to it.
// It has to be "the DHCP server's reply to the guest ..., as seen by the node", or the guest "goes on using a refused or lost address".
func (j *judge) checkGets(c *client) {
	const rule = "a client gets the address that the server backs"
	l := j.ledgers[c]
	addr := c.Addr()
	g := l.grants[addr]
	hasLease := g.isSeen && time.Now().Before(g.Expires) && l.handedOver.Sub(g.Granted).Abs() > rounding
	hasLease = hasLease && !(c.kind == stationGuest && l.hasStartedOver) // A station that has given up its lease is removed.
	asksAgain := addr == l.held && j.isBusy(c) && c.kind != stationGuest && !j.isAnswered
	isDue := addr.IsValid() && !c.isPaused && (hasLease || asksAgain) && j.dhcp.Backs(c.mac, addr) && j.disturbed.Before(time.Now())
	isTaken := slices.ContainsFunc(j.clients, func(other *client) bool { return other != c && j.mayKeep(other, addr) })
	if j.lasts(repairTime, rule, c, isDue && !isTaken && !c.mayUse(addr)) {
		j.fail(rule, "%s still can't use %s", c.name, j.nameOf(addr))
	}
}

// checkDecline checks that the node doesn't spoil an address: "The server stops using a declined address".
func (j *judge) checkDecline(c *client, x simnet.Exchange) {
	isHeld := slices.ContainsFunc(j.clients, func(other *client) bool {
		l := j.ledgers[other]
		isNear := func(t time.Time) bool { return x.At.Sub(t) < writeTime }
		g := l.grants[x.Addr]
		isGone := other.isUnplugged && x.At.Sub(l.attended) > repairTime && j.disturbed.Before(l.attended)
		return other != c && g.Addr.IsValid() && !isGone && (isNear(g.Expires) || isNear(l.given) || isNear(l.assumed) || g.Server != x.Server)
	})
	if !isHeld {
		j.fail("the node declines only an address that another client keeps", "it has declined %s for %s", j.nameOf(x.Addr), c.name)
	}
}

// checkPinned checks that an exchange which a guest hasn't finished doesn't leave its port open.
func (j *judge) checkPinned(c *client) {
	const rule = "the port of a guest that uses its lease is pinned"
	l := j.ledgers[c]
	isDue := l.keeps && !c.isPaused && c.home.node.canAdd() && j.dhcp.AreAll(simnet.Healthy)
	if j.lasts(90*time.Second, rule, c, isDue && c.sender().isOpen) {
		j.fail(rule, "the port of %s is still open", c.name)
	}
}

// checkRenewal checks that the node renews nothing for a NIC that is gone.
func (j *judge) checkRenewal(c *client, x simnet.Exchange) {
	const longestCheck = 90 * time.Second
	if since := x.At.Sub(j.ledgers[c].attended); c.isUnplugged && since > longestCheck {
		j.fail("the node renews nothing for a NIC that is gone", "it has renewed %s for %s after %v", j.nameOf(x.Addr), c.name, since.Round(time.Second))
	}
}

// checkBlame checks that the node says of no server that it refuses or ignores a guest, if it has only dropped requests.
func (j *judge) checkBlame(c *client) {
	const rule = "no server is blamed for an objection that it hasn't made"
	l := j.ledgers[c]
	if !l.keeps || c.kind == plainPod || c.kind == stationGuest || l.objections[l.held] {
		return
	}
	problems := entryproblem.Node.Read(j.api.Pod(c.home.name).Annotations[podnet.Annotation])[simNADKey].Problems
	if i := slices.IndexFunc(problems, func(p entryproblem.Problem) bool { return p.Reason == podevent.DHCPRenewalEnded }); i >= 0 && problems[i].DHCP.Address == l.held {
		j.fail(rule, "the entry of %s says %q", c.name, problems[i].Message)
	}
}

// findingsOf returns the client's address and the findings about its lease.
func (j *judge) findingsOf(c *client) string {
	pod := j.api.Pod(c.home.name)
	texts := []string{fmt.Sprint(c.Addr(), " usable: ", c.mayUse(c.Addr()))}
	for _, f := range assess.Recorded(assess.RecordOf(pod, simNADKey, j.entryIn(pod))) {
		if strings.HasPrefix(f.Reason, "DHCP") {
			texts = append(texts, fmt.Sprint(f.Impact, " ", f.Reason))
		}
	}
	return strings.Join(texts, ", ")
}

// noteHandover records the findings of a guest for which time alone changes nothing: all has long been well, or nothing has been
// granted for long.
func (j *judge) noteHandover(c *client) {
	const calm = 4 * time.Minute
	l := j.ledgers[c]
	isSteady := time.Since(j.acted) > calm && time.Since(l.handedOver) > calm && c.kind != plainPod && !c.isPaused && c.Addr().IsValid()
	recorded := time.Now()
	if l.isUnwatched {
		recorded = l.handedOver // The entry is as the daemon has left it.
	}
	l.handedOver, l.isUnwatched = time.Now(), c.home.node.isDown
	// The node "counts a full lease time from then", unless "the guest has never used DHCP", or "the server had already refused or ignored" it.
	isRefused := c.kind != stationGuest && watcher.Ending(j.entryIn(j.api.Pod(c.pods[0].name)).DHCP.Renewal.Ending).IsByServer()
	if c.kind != staticGuest && !j.isAnswered && !isRefused {
		l.assumed = time.Now().Add(j.dhcp.LeaseTime)
	}
	isWell := l.keeps && time.Since(j.disturbed) > calm && j.dhcp.Backs(c.mac, l.held)
	isOverdue := j.dhcp.AreAll(simnet.Silent) && recorded.Sub(l.grants[c.Addr()].Expires) > 2*time.Minute && c.Lease().Expires.Before(recorded)
	if isSteady && (isWell || isOverdue) {
		home := c.home
		c.home = c.pods[0] // The source pod of a migration has the findings so far.
		l.findings = new(j.findingsOf(c))
		c.home = home
	}
}

// checkFindings checks that a restart or a migration changes no address and no finding.
func (j *judge) checkFindings(c *client) {
	const rule = "a restart or migration changes no address and no finding"
	l := j.ledgers[c]
	if l.findings != nil && (j.acted.After(l.handedOver) || time.Since(l.handedOver) > 2*time.Minute) {
		l.findings = nil
	}
	hasChanged := l.findings != nil && !c.home.node.isDown && j.findingsOf(c) != *l.findings
	if j.lasts(writeTime, rule, c, hasChanged) {
		j.fail(rule, "%s had %q, and has %q", c.name, *l.findings, j.findingsOf(c))
	}
}

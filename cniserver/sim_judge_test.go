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
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// The judge applies the rules of sim_rules_test.go and sim_outsiderules_test.go to random histories. It learns who is entitled to an
// address from the DHCP exchanges and from what the guests do, and who may use one from OVN's rows.
// The quotations are from docs/concepts/leases.md.

// TestLeaseHistories shows a failed history in its simplest form. With SHRINK=off, it shows the history as it has failed, which also
// works for a failure that doesn't repeat.
func TestLeaseHistories(t *testing.T) { playSeeds(t, newHistory) }

// TestLeaseHistoriesWithOutsideHosts does the same with outside hosts, daemons that hang, and the real ADD and DEL.
func TestLeaseHistoriesWithOutsideHosts(t *testing.T) { playSeeds(t, newOutsideHistory) }

func playSeeds(t *testing.T, generate func(seed uint64) history) {
	seed.Each(t, 60, func(t *testing.T, chosen uint64) {
		h := generate(chosen)
		shrinks := os.Getenv("SHRINK") != "off"
		first := play(t, h, !shrinks)
		if first.rule == "" {
			return
		}
		if !shrinks {
			t.Fatalf("%v\n%v\nThe log:\n%s", first, h, first.log)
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
	// repairTime is how long things may be wrong once nothing is in the way.
	repairTime = 5 * time.Minute
)

type judge struct {
	*cluster
	history history
	verdict verdict
	ledgers map[*client]*ledger
	// since has the time from which each condition that must not last has held.
	since map[condition]time.Time
	// disturbed is the last time at which a daemon or controller was down, a server impaired or a node cut off. acted is that of the last step
	// that was no restart or migration.
	disturbed, acted time.Time
	// mayBeRecovering has the servers that have been impaired, and have served no client of a node since.
	mayBeRecovering map[serverOfNode]bool
	// recovered is when each server has last left mayBeRecovering.
	recovered map[serverOfNode]time.Time
	// unleased are two addresses that no server leases: one of the subnet, and one of another.
	unleased [2]netip.Addr
	outside  []*outsideHost
	// copies counts the pods that have asked for an outside host's MAC address.
	copies int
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
	// grants has the latest ACK for each address, to the client or to a node in its name. latest is the address of the last one.
	grants map[netip.Addr]grant
	latest netip.Addr
	// given is the end of the lease that the guest was given for held.
	given time.Time
	// known is the end of the latest lease that its node is certain to have recorded.
	known time.Time
	// isObjectedTo says that the lease's server has refused or ignored a request for held since it has last granted one.
	// isRefused says that this has begun with a NAK or another offer. reconciled is when an ACK has last ended the objection.
	isObjectedTo, isRefused bool
	reconciled              time.Time
	// refused is when a check of the node has met that refusal and could run to its end, or the zero Time. One NAK or offer proves nothing,
	// since the server may only have forgotten the lease. So a lost request or a handover leaves the node in doubt.
	refused time.Time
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
	findings    *string
	// watchedIn is the last pod in which the guest has run while that pod's daemon did.
	watchedIn *launcher
	// declines counts the node's DECLINEs for each address.
	declines map[netip.Addr]int
	// chatted is when the client has last sent ARP or been asked for, and attended when it was last plugged in.
	chatted, attended time.Time
	// hasWorked says that the workload has had a working address since it was created. wasHindered says that it had a reason not to.
	hasWorked, wasHindered bool
	// hasMetHolder says that another workload used the address of its ADD, and could be heard.
	hasMetHolder bool
	// hasMetUnnoticedOutage says that isHolderCutOffUnnoticed has held for it.
	hasMetUnnoticedOutage bool
	// listed has the last time at which its port was seen with each address.
	listed map[netip.Addr]time.Time
	// configured is the address that a pod had at the last look.
	configured netip.Addr
}

func newLedger() *ledger {
	return &ledger{grants: map[netip.Addr]grant{}, objections: map[netip.Addr]bool{}, declines: map[netip.Addr]int{}, listed: map[netip.Addr]time.Time{}}
}

type grant struct {
	simnet.Lease
	// isSeen says that the client's node could see it. isPending says that a node has got it, and may have yet to record it.
	isSeen, isPending bool
	// isDeclined says that the node has declined it.
	isDeclined bool
	// isObjectedTo, isRefused and refused are those of the ledger, for the time before the judge takes the client for the address's holder.
	isObjectedTo, isRefused bool
	refused                 time.Time
	// byNode is when a node has last been granted the address in the client's name.
	byNode time.Time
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
		j.settleAfter(repairServers)
		if j.nodes[0].isCutOff || j.nodes[1].isCutOff {
			j.settleAfter(repairUplinks)
		}
		v = j.verdict
	})
	v.log = log.String()
	return v
}

func newJudge(t *testing.T, h history, log *slog.Logger) *judge {
	j := &judge{cluster: newCluster(t, h, log), history: h, ledgers: map[*client]*ledger{}, since: map[condition]time.Time{}}
	j.mayBeRecovering, j.recovered = map[serverOfNode]bool{}, map[serverOfNode]time.Time{}
	j.unleased = [...]netip.Addr{j.NewAddr(), netip.MustParseAddr("203.0.113.9")}
	j.beforeChange = j.readWire
	j.onHandover = j.noteHandover
	j.onStart = j.noteStart
	for i, a := range h.clients {
		c := j.addClient(a.kind)
		c.habits = a.habits()
		c.bootTime = a.bootTime
		if a.hasDerivedMAC {
			c.deriveMAC()
		}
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
	j.startOutsiders()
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

func (j *judge) settleAfter(repair act) {
	j.step(step{act: repair, wait: time.Minute})
	for end := time.Now().Add(3 * repairTime); j.isUnsettled() && time.Now().Before(end); {
		j.pass(lookInterval)
	}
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
	if !j.isUndisturbed() || j.nodes[0].isCutOff || j.nodes[1].isCutOff {
		j.disturbed = time.Now()
	}
	started := slices.DeleteFunc(slices.Clone(j.clients), func(c *client) bool { return c.Client == nil })
	for _, c := range started {
		j.follow(c)
	}
	for _, c := range started {
		j.checkOneOwner(c)
		j.checkOneSender(c)
		j.checkZonesAgree(c)
		j.checkKeeps(c)
		j.checkGets(c)
		j.checkPinned(c)
		j.checkFindings(c)
		j.checkBlame(c)
	}
	for _, h := range j.outside {
		j.checkOutsideHost(h)
	}
	for _, c := range j.clients {
		if j.hasRealCalls && c.home != nil {
			j.checkNewcomer(c)
		}
		if j.hasRealCalls && c.kind == plainPod && c.runs() {
			j.checkPodLease(c)
		}
	}
}

// isUndisturbed reports whether all daemons, controllers and DHCP servers run.
func (j *judge) isUndisturbed() bool {
	return j.dhcp.AreAll(simnet.Healthy) && j.nodes[0].canAdd() && j.nodes[1].canAdd()
}

// readWire enters the exchanges with the servers into the ledgers.
func (j *judge) readWire() {
	for _, x := range j.dhcp.TakeExchanges() {
		i := slices.IndexFunc(j.clients, func(c *client) bool { return c.mac.String() == x.Client })
		if i < 0 {
			j.checkOutsideLease(x)
			continue
		}
		c := j.clients[i]
		l := j.ledgers[c]
		j.logExchange(c.name, x)
		l.objections[x.Addr] = l.objections[x.Addr] || x.Objects
		switch {
		case x.Request == dhcpv4.MessageTypeDecline:
			j.checkDecline(c, x)
			g := l.grants[x.Addr]
			g.isDeclined = true
			l.declines[x.Addr]++
			l.grants[x.Addr] = g
		case x.Reply == dhcpv4.MessageTypeAck:
			j.checkRenewal(c, x)
			lease := simnet.Lease{Addr: x.Addr, Server: x.Server, Granted: x.At, Expires: x.At.Add(j.dhcp.LeaseTime)}
			isWatched := !c.home.node.isDown && (c.kind != stationGuest || c.home.node.canAdd()) // The controller has to admit a station first.
			byNode := x.At
			if x.IsByClient {
				byNode = l.grants[x.Addr].byNode
			}
			l.grants[x.Addr] = grant{Lease: lease, isSeen: !x.IsByClient || c.kind == plainPod || isWatched, isPending: !x.IsByClient, byNode: byNode}
			if x.Addr == l.held && l.grants[x.Addr].isSeen && l.isObjectedTo {
				l.isObjectedTo, l.isRefused, l.reconciled = false, false, x.At
			}
			l.latest = x.Addr
			l.awaitsRecovery = false
			if key := (serverOfNode{x.Server, c.home.node}); j.mayBeRecovering[key] {
				delete(j.mayBeRecovering, key)
				j.recovered[key] = x.At
			}
		case x.Request == dhcpv4.MessageTypeRelease, !x.Objects:
		case x.Addr != l.held:
			if g, wasGranted := l.grants[x.Addr]; wasGranted && g.Server == x.Server && !g.isObjectedTo {
				g.isObjectedTo, g.isRefused = true, x.Reply != dhcpv4.MessageTypeNone
				if g.isRefused && !x.IsLossy {
					g.refused = x.At
				}
				l.grants[x.Addr] = g
			}
		case x.IsRecovering && l.awaitsRecovery:
		case l.isObjectedTo:
			if !x.IsByClient && x.Server == l.grants[x.Addr].Server {
				j.noteRefusal(c, x)
			}
		default:
			// "A refusal from a server with another IP address doesn't count." The node may not have heard of the last grant.
			l.isObjectedTo = x.Server == l.grants[x.Addr].Server || !l.isCertain(x.Addr)
			l.isRefused = l.isObjectedTo && x.Reply != dhcpv4.MessageTypeNone
			l.refused = time.Time{}
			j.noteRefusal(c, x)
		}
	}
}

// noteRefusal enters the first objection from which the guest's node can conclude that the server refuses its address.
func (j *judge) noteRefusal(c *client, x simnet.Exchange) {
	l := j.ledgers[c]
	if !l.isRefused || l.knowsRefusal() || x.Reply == dhcpv4.MessageTypeNone || x.IsLossy {
		return
	}
	l.refused = x.At
	if !j.isAnswered || x.At.Before(l.grants[x.Addr].Expires) {
		return
	}
	// An overdue guest now keeps the address until OVN's lease runs out. So a newcomer that has waited for the guest's node waits
	// again, because the server refuses the holder's lease, which ends within five minutes (newaddress/holder.go).
	for other, theirs := range j.ledgers {
		if other != c && theirs.latest == x.Addr {
			delete(j.since, condition{getsRule, other})
		}
	}
}

func (l *ledger) knowsRefusal() bool { return l.isRefused && !l.refused.IsZero() }

func (j *judge) logExchange(client string, x simnet.Exchange) {
	j.log.Info("WIRE", "at", x.At.UTC().Format("15:04:05.0"), "client", client, "byClient", x.IsByClient, "request", x.Request, "addr", x.Addr, "server", x.Server, "reply", x.Reply)
}

// isCertain reports whether the guest's node must know of the latest grant of an address.
func (l *ledger) isCertain(addr netip.Addr) bool {
	g := l.grants[addr]
	return g.isSeen && l.handedOver.Sub(g.Granted).Abs() > writeTime
}

// follow enters what a client has done, and makes a busy one send ARP. The gateway asks for a quiet one that OVN blocks.
func (j *judge) follow(c *client) {
	l := j.ledgers[c]
	addr := c.Addr()
	if !j.dhcp.AreAll(simnet.Healthy) || c.home.node.isCutOff {
		j.mayBeRecovering[serverOfNode{l.grants[addr].Server, c.home.node}] = true
	}
	for _, listed := range c.sender().addrs {
		l.listed[listed] = time.Now()
	}
	if !c.isUnplugged {
		l.attended = time.Now()
	}
	if !c.home.node.isDown {
		l.watchedIn = c.home
	}
	switch {
	case !addr.IsValid(), time.Since(l.chatted) < 40*time.Second:
	case j.isBusy(c):
		l.chatted = time.Now()
		c.SendRequest(j.Gateway.Addr())
	case !c.works():
		l.chatted = time.Now()
		j.Gateway.SendRequest(addr)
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
	if l.isCertain(addr) && time.Since(g.Granted) > writeTime {
		l.known = g.Expires
	}
	isBacked := g.isSeen && time.Now().Before(g.Expires) && !(l.held == addr && l.isObjectedTo) && !l.hasStartedOver
	if j.lasts(writeTime, "pinned", c, !l.keeps && isBacked && isPinned && !c.isPaused && c.home.node.canAdd()) {
		l.held, l.keeps, l.given = addr, true, own.Expires
		l.isObjectedTo, l.isRefused, l.refused = g.isObjectedTo, g.isRefused, g.refused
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
	*l = ledger{grants: l.grants, objections: l.objections, declines: l.declines, listed: l.listed, given: l.given, attended: time.Now()}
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

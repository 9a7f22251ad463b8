// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cniserver

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/testonly/simnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// These are the judge's rules. Their measure is a plain switch. The quotations are from docs/concepts/leases.md, and from "Differences
// from a switch port" in docs/reference/limits.md, which has every exception to that measure.

// agreementTime is how long the controllers of two zones may take to learn of each other.
const agreementTime = 5 * time.Second

func (j *judge) haveControllers() bool {
	return j.nodes[0].zone.stop != nil && j.nodes[1].zone.stop != nil
}

// lastsBetweenZones is lasts for a condition that one controller would never cause.
func (j *judge) lastsBetweenZones(rule string, c *client, holds bool) bool {
	if !j.history.hasZones {
		return holds
	}
	return j.lasts(agreementTime, rule, c, holds)
}

// other returns another client that has started and fits, or nil.
func (j *judge) other(c *client, fits func(*client) bool) *client {
	for _, other := range j.clients {
		if other != c && other.Client != nil && fits(other) {
			return other
		}
	}
	return nil
}

// isListedFor reports whether the rows of any of a client's ports name an address.
func isListedFor(c *client, addr netip.Addr) bool {
	return slices.ContainsFunc(c.pods, func(l *launcher) bool {
		s := l.node.zone.portOf(l.name).senders[c.mac.String()]
		return slices.Contains(s.addrs, addr) && s.mayUse(addr)
	})
}

// hasMACIn reports whether a pod's port may send from the client's MAC address.
func (c *client) hasMACIn(l *launcher) bool {
	_, has := l.node.zone.portOf(l.name).senders[c.mac.String()]
	return has
}

// checkOneOwner checks that running controllers give an address or a MAC address to the ports of only one workload.
func (j *judge) checkOneOwner(c *client) {
	const rule, macRule = "no two ports may use one address", "no two ports may use one MAC address"
	i := slices.IndexFunc(j.dhcp.Addrs, func(addr netip.Addr) bool {
		return isListedFor(c, addr) && j.other(c, func(other *client) bool { return isListedFor(other, addr) }) != nil
	})
	if j.lastsBetweenZones(rule, c, i >= 0 && j.haveControllers()) {
		j.fail(rule, "%s shares %s", c.name, j.nameOf(j.dhcp.Addrs[i]))
	}
	if j.lastsBetweenZones(macRule, c, slices.ContainsFunc(j.twins, c.hasMACIn) && slices.ContainsFunc(c.pods, c.hasMACIn) && j.haveControllers()) {
		j.fail(macRule, "%s shares its MAC address", c.name)
	}
}

// checkOneSender checks that no two workloads send from one address, also while a controller is stopped. "With learn: all, a guest
// can send from an address before the controller has checked it", so only the addresses count that the rows name.
func (j *judge) checkOneSender(c *client) {
	const rule = "no two ports send from one address"
	addr := c.Addr()
	sends := func(c *client) bool { return c.runs() && c.Addr() == addr && c.works() && isListedFor(c, addr) }
	other := j.other(c, sends)
	if j.lastsBetweenZones(rule, c, sends(c) && other != nil) {
		j.fail(rule, "%s and %s send from %s", c.name, other.name, j.nameOf(addr))
	}
}

// checkZonesAgree checks that a port is rejected only in favor of one that is not rejected itself.
func (j *judge) checkZonesAgree(c *client) {
	const rule = "all zones choose the same holder"
	var detail string
	for _, ours := range j.rejectionsOf(c.home.name) {
		for _, theirs := range j.rejectionsOf(ours.Holder.Pod) {
			if ours.Rejects(theirs) {
				detail = fmt.Sprintf("%s is denied %s in favor of %s, and that in favor of %s", c.home.name, cmp.Or(ours.ClientID, ours.MAC, ours.Address.String()), ours.Holder.Pod, theirs.Holder.Pod)
			}
		}
	}
	if j.lasts(2*writeTime, rule, c, detail != "" && j.haveControllers()) {
		j.fail(rule, "%s", detail)
	}
}

// rejectionsOf returns what the controller denies a pod because another pod has it.
func (j *judge) rejectionsOf(name string) (rejections []podevent.Fact) {
	annotation := j.api.Pod(name).Annotations[podnet.Annotation]
	if !strings.Contains(annotation, "holder") { // This saves most of the time for parsing.
		return nil
	}
	for _, p := range entryproblem.Controller.Read(annotation)[simNADKey].Problems {
		if p.Fact.IsRejection() && p.Fact.Holder.Pod != "" {
			rejections = append(rejections, p.Fact)
		}
	}
	return rejections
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
	if end := l.grants[l.held].Expires; j.isAnswered && !l.knowsRefusal() && end.Before(l.given) {
		l.given = end
	}
	isJustOver := time.Since(l.reconciled) < writeTime
	switch {
	case c.kind == plainPod:
	case j.history.learnsAll && (l.isObjectedTo || time.Now().After(l.given)) && j.other(c, func(other *client) bool { return other.runs() && other.Addr() == l.held }) != nil:
		// "A guest that can't renew its lease loses its address when another host starts using it", which OVN lets that one do.
	case l.isObjectedTo && time.Until(l.known) < rounding && j.other(c, func(other *client) bool { return j.hasLease(other, l.held, time.Now()) }) != nil:
		// "A renewal that the node daemon has missed counts until the server refuses the guest and leases the address to another workload."
	case time.Until(l.given) > rounding && !(j.isAnswered && isJustOver):
		j.fail("a guest keeps its address until its lease runs out", "%s has lost %s with %v left", c.name, j.nameOf(l.held), time.Until(l.given).Round(time.Second))
	case !l.isObjectedTo && !isJustOver:
		j.fail("a guest keeps its address while its server doesn't object", "%s has lost %s", c.name, j.nameOf(l.held))
	}
}

const getsRule = "a client gets a working address"

// checkGets checks that a client which would have a working address on a plain switch has one here.
func (j *judge) checkGets(c *client) {
	isAsking := c.runs() && !c.isPaused && !c.isBooting && !c.home.node.isCutOff
	isDisplaced := slices.ContainsFunc(j.twins, c.hasMACIn) // A pod has taken the MAC address while the VM was stopped.
	var due string
	if isAsking && !isDisplaced && j.isUndisturbed() && !c.works() {
		due = j.dueTo(c)
	}
	if j.lasts(repairTime, getsRule, c, due != "") {
		j.fail(getsRule, "%s %s; its entry reports %v", c.name, due, j.reasonsOf(c))
	}
}

func (j *judge) reasonsOf(c *client) (reasons []string) {
	annotation := j.api.Pod(c.home.name).Annotations[podnet.Annotation]
	for _, p := range slices.Concat(entryproblem.Controller.Read(annotation)[simNADKey].Problems, entryproblem.Node.Read(annotation)[simNADKey].Problems) {
		reasons = append(reasons, p.Reason)
	}
	return reasons
}

// dueTo says why a client without a working address should have one. It returns "" if it shouldn't.
func (j *judge) dueTo(c *client) string {
	addr := c.Addr()
	if leased := j.ledgers[c].latest; j.isAnswered && !addr.IsValid() && j.hasLease(c, leased, time.Now()) && j.keeperOf(leased, c) != nil {
		addr = leased // On a switch, the guest would have taken that address itself.
	}
	g := j.ledgers[c].grants[addr]
	isInForce := g.isSeen && time.Now().Before(g.Expires) && !j.ledgers[c].hasReleased
	available := j.dhcp.Available(c.mac)
	free := slices.DeleteFunc(slices.Clone(available), func(addr netip.Addr) bool { return j.keeperOf(addr, c) != nil || j.outsideHostAt(addr) != nil })
	isBacked := func(addr netip.Addr) bool { return j.dhcp.Backs(c.mac, addr) }
	isConfirmed := isBacked(addr) || slices.Contains(available, addr) && !slices.ContainsFunc(available, isBacked)
	if c.kind == stationGuest && len(c.sender().addrs) == 0 {
		isConfirmed = false // "A nested DHCP client that has been without a lease for a minute has to ask for one itself."
	}
	if leased := j.ledgers[c].latest; j.isAnswered && leased != addr && time.Now().Before(j.ledgers[c].grants[leased].Expires) {
		isConfirmed = false // "With ipam.answer: ovn, a guest can use only the address that its node has leased".
	}
	switch keeper := j.keeperOf(addr, c); {
	case !addr.IsValid():
		if len(free) > 0 && c.kind != staticGuest {
			return "has none, although the server would grant it " + j.nameOf(free[0])
		}
	case j.outsideHostAt(addr) != nil: // It wouldn't work on a switch either.
	case keeper != nil:
		// Only a DECLINE makes the server turn to another address, and only a guest that renews hears of that.
		canMove := (c.kind == ordinaryGuest || c.kind == deafGuest || c.kind == plainPod && j.hasRealCalls) && !j.dhcp.Confuses(c.mac, keeper.mac) && !j.dhcp.IsReserved(c.mac, addr)
		const mostDeclines = 2 // A server that has offered the address so often ignores DECLINEs.
		if canMove && isInForce && !g.isDeclined && j.ledgers[c].declines[addr] < mostDeclines && len(free) > 0 {
			return fmt.Sprintf("still waits for %s, which %s uses, although the server would grant it %s", j.nameOf(addr), keeper.name, j.nameOf(free[0]))
		}
	case isInForce && !g.isDeclined, isConfirmed, j.history.learnsAll && c.kind != plainPod && c.kind != stationGuest:
		// Otherwise: "A guest needs a lease that its node has seen, or that the server confirms."
		return "still can't use " + j.nameOf(addr)
	}
	return ""
}

// keeperOf returns the client other than c that uses an address and may go on with it, or nil.
func (j *judge) keeperOf(addr netip.Addr, c *client) *client {
	return j.other(c, func(other *client) bool {
		// With ipam.answer: ovn, "the VM holds that address even if its guest doesn't take it".
		uses := other.Addr() == addr || j.isAnswered && j.ledgers[other].latest == addr
		return other.runs() && uses && other.mayUse(addr) && (j.hasLease(other, addr, time.Now()) || j.isTolerated(other, addr))
	})
}

// hasLease reports whether a client has been granted an address up to some time.
func (j *judge) hasLease(c *client, addr netip.Addr, until time.Time) bool {
	g, wasGranted := j.ledgers[c].grants[addr]
	own := c.Lease()
	if j.isAnswered {
		g.Expires = g.Expires.Add(j.dhcp.LeaseTime / 4) // This is the longest lease that OVN gives.
	}
	return wasGranted && until.Before(g.Expires) || own.Addr == addr && until.Before(own.Expires)
}

// isTolerated reports whether a guest keeps an address beyond its lease, because no server is known to object.
func (j *judge) isTolerated(c *client, addr netip.Addr) bool {
	l := j.ledgers[c]
	isSilent := j.mayBeRecovering[serverOfNode{l.grants[addr].Server, c.home.node}] && !l.knowsRefusal()
	return isSilent || j.history.learnsAll || j.dhcp.Backs(c.mac, addr)
}

// checkDecline checks that the node declines no address that would have worked on a plain switch: "If the server leases that address
// to another workload, the node may decline it". A reservation has no substitute, so it must not be declined against a lease that has run out, unless the
// holder's node can't end that.
func (j *judge) checkDecline(c *client, x simnet.Exchange) {
	if j.outsideHostAt(x.Addr) != nil {
		return
	}
	lately := x.At.Add(-writeTime)
	holder := j.other(c, func(other *client) bool {
		l := j.ledgers[other]
		g, wasGranted := l.grants[x.Addr]
		isGone := other.isUnplugged && x.At.Sub(l.attended) > repairTime && j.disturbed.Before(l.attended)
		isAway := other.home.node.isDown && x.At.Sub(g.Expires) > time.Hour-writeTime
		server := serverOfNode{g.Server, other.home.node}
		isUndecided := isAway || j.mayBeRecovering[server] || j.recovered[server].After(lately) || g.Server != x.Server || j.history.learnsAll
		// If the server has a pool, an ADD takes another address instead of waiting, as a host that probes would. "Move a reservation" in
		// docs/guides/fixed-address.md warns of that.
		hasChosen, isUser := j.history.learnsAll && !wasGranted, l.listed[x.Addr].After(lately) || other.Addr() == x.Addr && other.works()
		if j.hasRealCalls && (hasChosen || j.dhcp.HasPool) && isUser {
			return true
		}
		return wasGranted && !isGone && (j.hasLease(other, x.Addr, lately) || lately.Before(l.given) || isUndecided || !x.IsReserved && other.Addr() == x.Addr)
	})
	// After an ADD or with a reservation, the server has leased the address twice, whatever the guest sends.
	isShared := x.IsLeased && !x.IsReserved && !j.ledgers[c].grants[x.Addr].byNode.After(lately)
	switch {
	case holder == nil:
		j.fail("the node declines only an address that another client keeps", "it has declined %s for %s", j.nameOf(x.Addr), c.name)
	case j.dhcp.Confuses(c.mac, holder.mac) && holder.Addr() == x.Addr && j.hasLease(holder, x.Addr, x.At) && isShared:
		j.fail("the node declines no lease that another client shares", "it has declined %s for %s, which ends the lease of %s", j.nameOf(x.Addr), c.name, holder.name)
	}
}

// checkPinned checks that an exchange which a guest hasn't finished doesn't leave its port open.
func (j *judge) checkPinned(c *client) {
	const rule = "the port of a guest that uses its lease is pinned"
	l := j.ledgers[c]
	isDue := l.keeps && !c.isPaused && c.home.node.canAdd() && !c.home.node.isCutOff && j.dhcp.AreAll(simnet.Healthy)
	if j.history.learnsAll && (l.hasReleased || l.isObjectedTo || !j.hasLease(c, l.held, time.Now())) {
		isDue = false // The guest may choose any address then.
	}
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
	if time.Since(l.refused) < writeTime {
		l.refused = time.Time{}
	}
	recorded := time.Now()
	if l.isUnwatched {
		recorded = l.handedOver // The entry is as the daemon has left it.
	}
	l.handedOver, l.isUnwatched = time.Now(), c.home.node.isDown
	// The next daemon can't tell an overdue lease from an outage of its server.
	if g := l.grants[c.Addr()]; slices.Contains(j.reasonsOf(c), podevent.DHCPLeaseOverdue) || len(c.pods) > 1 && time.Now().After(g.Expires) {
		j.mayBeRecovering[serverOfNode{g.Server, c.home.node}] = true
	}
	isWell := l.keeps && time.Since(j.disturbed) > calm && j.dhcp.Backs(c.mac, l.held)
	isOverdue := j.dhcp.AreAll(simnet.Silent) && recorded.Sub(l.grants[c.Addr()].Expires) > 2*time.Minute && c.Lease().Expires.Before(recorded)
	// If the guest has arrived without a daemon and the source pod is gone, no entry has the finding, and the daemon has to add it.
	isRecorded := slices.Contains(c.pods, l.watchedIn)
	if isSteady && (isWell || isOverdue && isRecorded) {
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

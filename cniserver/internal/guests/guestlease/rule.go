// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guestlease

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/duetime"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// leaseFacts is what one check knows about a lease that its guest or station hasn't renewed.
type leaseFacts struct {
	standing standing.Standing
	// needsReply says that silence doesn't count as a pause: the guest has never used the address, has released it,
	// or looks for another.
	needsReply bool
	// isExpired says that the time which the server has granted last is over. The guest may have been given more before.
	isExpired bool
	// isLastCall says that the guest has had all its time to reply.
	isLastCall bool
	// ending is the result of an earlier check, if that has found an end.
	ending watcher.Ending
	// suspectsRival says that the node's other probes have found another host with the address.
	suspectsRival bool
	// isLearned says that the node knows of no DHCP exchange for the address, and so has no server to ask.
	isLearned bool

	// The other fields hold the answers so far, and are empty until their question is asked.
	guest     guestAnswer
	turn      dhcpservers.Turn
	otherHost *probe.Presence
	requests  []serverAnswer
	tests     []probe.Answer
	// isGone says that the guest no longer runs in this pod, and mayHaveMigrated that it may be using the address in another.
	isGone, mayHaveMigrated *bool
}

// guestAnswer says whether a guest has an address.
type guestAnswer int

const (
	guestReplies guestAnswer = iota + 1
	guestSilent
	guestLacksIt // It answers only for other addresses.
	guestGone    // It has stopped, or has migrated to another pod.
	guestUnasked // The node could not ask.
)

// serverAnswer is the result of a request for the address.
type serverAnswer int

const (
	granted serverAnswer = iota
	refused
	unanswered
	unfinished // The node could not ask or has run out of time, or the server has answered only a part of the exchange.
)

// leaseStep is a further question, or the result of a check.
type leaseStep int

const (
	askGuest leaseStep = iota
	askOtherHosts
	askServer
	testServer     // Does the server answer anybody?
	checkPod       // Does the guest still run in this pod?
	checkMigration // May it run in another?

	checkLater
	takeLease
	keepAddress
	endUse
)

// decideLease returns the next question of a check, or its result. While a guest uses its address, the node asks the server to extend
// the lease. The address ends when the guest stops using it, or when another host has it and the server does not extend the lease.
// If the server refuses the address or ignores this client, watcher.State keeps the address until the guest's lease expires.
//
// Only the node that has the guest ends its address, because the target of a migration copies this node's entry, maybe much later.
func decideLease(f leaseFacts) (leaseStep, watcher.Ending) {
	step, why := f.decideUse()
	if step != endUse {
		return step, why
	}
	endsForSilentGuest := f.guest == guestSilent && why == watcher.EndedByGuest
	switch {
	case !endsForSilentGuest && f.isGone == nil:
		return checkPod, ""
	case !endsForSilentGuest && !*f.isGone:
		return endUse, why
	case f.mayHaveMigrated == nil:
		return checkMigration, ""
	case *f.mayHaveMigrated:
		return checkLater, ""
	}
	return endUse, why
}

// decideUse is decideLease without regard to migrations.
func (f leaseFacts) decideUse() (leaseStep, watcher.Ending) {
	switch {
	case f.guest == 0:
		return askGuest, ""
	case f.isInUse() && f.isLearned:
		return keepAddress, ""
	case f.isInUse():
	case f.isLastCall, f.guest == guestLacksIt && !f.needsReply:
		return endUse, watcher.EndedByGuest
	default:
		return checkLater, ""
	}
	switch {
	case slices.Contains(f.requests, granted):
		return takeLease, ""
	case len(f.requests) == 0 && f.standing != standing.Void && !f.standing.HasLapsed():
		return askServer, "" // The server probably still has the lease, or the guest may use the address whatever it says.
	case f.otherHost == nil && f.looksForRival():
		return askOtherHosts, ""
	case f.otherHost != nil && f.otherHost.Answer == probe.Yes:
		return endUse, watcher.EndedByConflict
	case len(f.requests) == 0:
		return askServer, ""
	case slices.Contains(f.requests, refused), f.isEndOfRefusedLease():
		return endUse, watcher.EndedByRefusal
	}
	return f.decideSilence()
}

// needsTurn reports whether a check has to wait for its turn at a silent server. One that asks no server doesn't, nor does the
// last one before a refusal takes effect.
func (f leaseFacts) needsTurn() bool { return f.isInUse() && !f.isLearned && !f.isEndOfRefusedLease() }

// isCovered reports whether the guest has a lease that no server can end.
func (f leaseFacts) isCovered() bool {
	return f.isRunning() || f.standing == standing.InForce || f.standing == standing.Rejected
}

// isRunning reports whether the server's latest grant has neither expired nor been ended by a RELEASE or a NAK.
func (f leaseFacts) isRunning() bool {
	return !f.isExpired && (f.standing == standing.InForce || f.standing == standing.Unconfirmed)
}

// looksForRival reports whether a check has to ask for another host with the address.
func (f leaseFacts) looksForRival() bool {
	switch {
	case f.turn == dhcpservers.Wait && !f.suspectsRival:
		return false
	case f.isRunning():
		return f.ending.IsByServer()
	case f.standing == standing.Rejected:
		return true
	}
	return !slices.Contains(f.requests, refused)
}

// isEndOfRefusedLease reports whether an earlier refusal takes effect unless the server grants the address now.
func (f leaseFacts) isEndOfRefusedLease() bool {
	return f.ending == watcher.EndedByRefusal && !f.standing.HasLapsed() && !f.isCovered()
}

// awaitsOnlyGrant reports whether it would change nothing to find that the server ignores this client.
func (f leaseFacts) awaitsOnlyGrant() bool {
	return f.standing.HasLapsed() || f.isCovered() && f.ending.IsByServer()
}

func (f leaseFacts) isInUse() bool {
	switch f.guest {
	case guestSilent:
		return !f.needsReply
	case guestUnasked: // The node's own failure takes no address away, and doesn't put off the server's answer for good.
		return !f.needsReply || f.isLastCall
	}
	return f.guest == guestReplies
}

// decideSilence tells a server that is away from one that ignores this client. It may just have returned, or be about to stop,
// so it must answer others both before and after an unanswered request.
func (f leaseFacts) decideSilence() (leaseStep, watcher.Ending) {
	switch {
	case slices.Contains(f.requests, unfinished), slices.ContainsFunc(f.tests, func(a probe.Answer) bool { return a != probe.Yes }):
		return keepAddress, ""
	case len(f.tests) < len(f.requests):
		return testServer, ""
	case f.awaitsOnlyGrant():
		return keepAddress, ""
	case len(f.requests) == 1:
		return askServer, ""
	}
	return endUse, watcher.EndedBySilence
}

// exchange is the outcome of one request for an address.
type exchange struct {
	err error
	// server is that of the lease, or the zero Addr if it is not known. replies holds the latest reply of each server.
	server  netip.Addr
	replies map[netip.Addr]dhcpreply.Reply
	// isAnsweredByOVN says that the guest's own client never reaches the site's servers.
	isAnsweredByOVN bool
}

// decideAnswer returns what an exchange means for the lease. A refusal by another server than the lease's counts as silence, because
// the guest's own client decides whether to turn to that server. For a guest that OVN answers, the node is that client.
//
// A server that has sent any reply doesn't ignore the client, even if the rest of the exchange was lost.
func decideAnswer(e exchange) serverAnswer {
	_, hasOwnReplied := e.replies[e.server]
	isFromOther := !hasOwnReplied && len(e.replies) > 0 && e.server.IsValid()
	switch {
	case e.err == nil:
		return granted
	case errors.Is(e.err, dhcp.ErrRefused) && isFromOther && !e.isAnsweredByOVN:
		return unanswered
	case errors.Is(e.err, dhcp.ErrRefused):
		return refused
	case errors.Is(e.err, rawlink.ErrNoAnswer) && !hasOwnReplied:
		return unanswered
	}
	return unfinished
}

// answeredFacts is the result of a check for a guest that OVN answers.
type answeredFacts struct {
	// lease and standing are those before the check.
	lease    dhcp.Lease
	standing standing.Standing
	// why is empty unless the check has found an end.
	why     watcher.Ending
	refusal dhcp.Refusal
}

// decideRefused returns for how long a guest that OVN answers keeps an address that the server refuses. After a refusal OVN stops
// answering. The server's lease still runs to its end, and at least for as long as one that OVN has given the guest just before.
// isKept is false if there is no refusal, or if the guest can't keep the address.
func decideRefused(now time.Time, f answeredFacts) (verdict dhcp.Verdict, isKept bool) {
	refusal := f.refusal
	refusal.Server = cmp.Or(refusal.Server, f.lease.Server) // A NAK need not name its server.
	switch {
	case f.why == watcher.EndedByRefusal && !f.lease.IsRefused() && refusal.Server.IsValid():
		end := duetime.Latest(f.lease.Expires, now.Add(podapi.GuestLeaseTime(f.lease)))
		// The next check comes soon, to look for another host with the address.
		return dhcp.Verdict{Refusal: refusal, Expires: end, NextCheck: now.Add(renewalInterval)}, true
	case f.lease.IsRefused() && f.standing == standing.InForce && f.why != watcher.EndedByConflict:
		return dhcp.Verdict{Refusal: refusal, Expires: f.lease.Expires, NextCheck: duetime.Earliest(now.Add(refusedInterval), f.lease.Expires)}, true
	}
	return dhcp.Verdict{}, false
}

// factsOf returns what a port's state says about its lease. attempts counts the earlier checks of the lease's term.
// hasStartedOver says that the client has sent a DISCOVER in that term, as one does that has heard a NAK.
func factsOf(now time.Time, s watcher.State, attempts int, hasStartedOver bool) leaseFacts {
	const calls = 3
	f := leaseFacts{standing: StandingOf(now, s), isExpired: duetime.IsDue(now, s.Lease.Expires), ending: s.Renewal.Why}
	f.isLastCall = f.isExpired || (s.Renewal.Released || mayHaveMovedOn(s)) && !f.standing.IsVoid() && attempts+1 >= calls
	mayHaveLeft := !s.Confirmed || s.Renewal.Released || s.Phase != podnet.StateBound || f.ending == watcher.EndedByGuest
	reliesOnGivenLease := now.Before(s.Renewal.GivenUntil) && !hasStartedOver
	f.needsReply = mayHaveLeft && !reliesOnGivenLease
	return f
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// leaseFacts is what one check knows about a lease that its guest or station hasn't renewed.
type leaseFacts struct {
	standing leaseStanding
	// needsReply says that silence doesn't count as a pause: the guest has never used the address, has released it,
	// or looks for another.
	needsReply bool
	// hasGivenLease says that the lease which the guest was given still runs, although the standing is voided or expired.
	hasGivenLease bool
	// isLastCall says that the guest has had all its time to reply.
	isLastCall bool
	// ending is the result of an earlier check, if that has found an end.
	ending watcher.Ending
	// suspectsRival says that the node's other probes have found another host with the address.
	suspectsRival bool

	// The other fields hold the answers so far, and are empty until their question is asked.
	guest     guestAnswer
	turn      dhcpservers.Turn
	otherHost *probe.Presence
	requests  []serverAnswer
	tests     []probe.Answer
}

// leaseStanding says how far a lease covers its address.
type leaseStanding int

const (
	inForce leaseStanding = iota
	expired               // The port still has the address.
	voided                // A RELEASE or a NAK has ended the lease, and the port still has the address.
	lapsed                // The port has lost the address.
)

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
	unfinished // The node could not ask, or has run out of time.
)

// leaseStep is a further question, or the result of a check.
type leaseStep int

const (
	askGuest leaseStep = iota
	askOtherHosts
	askServer
	testServer // Does the server answer anybody?

	checkLater
	takeLease
	keepAddress
	endUse
)

// decideLease is the rule by which use outweighs a message. While a guest uses the address that was leased to it, the node asks
// for a lease. The address ends when the guest stops using it, or when another host has it and the server no longer backs the guest.
// A server that refuses the address, or ignores just this client, ends it only together with the lease that the guest was given,
// which watcher.State sees to. Only a server's grant returns an address that the port has lost.
func decideLease(f leaseFacts) (leaseStep, watcher.Ending) {
	switch {
	case f.guest == 0:
		return askGuest, ""
	case f.isInUse():
	case f.isLastCall, f.guest == guestLacksIt && !f.needsReply:
		return endUse, watcher.EndedByGuest
	default:
		return checkLater, ""
	}
	switch {
	case slices.Contains(f.requests, granted):
		return takeLease, ""
	case len(f.requests) == 0 && (f.standing == inForce || f.standing == expired):
		return askServer, "" // The server probably still has the lease.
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

// isCovered reports whether the guest has a lease that no server can end.
func (f leaseFacts) isCovered() bool { return f.standing == inForce || f.hasGivenLease }

// looksForRival reports whether a check has to ask for another host with the address.
func (f leaseFacts) looksForRival() bool {
	switch {
	case f.turn == dhcpservers.Wait && !f.suspectsRival:
		return false
	case f.standing == inForce:
		return f.ending.IsByServer()
	}
	return !slices.Contains(f.requests, refused)
}

// isEndOfRefusedLease reports whether an earlier refusal takes effect unless the server grants the address now.
func (f leaseFacts) isEndOfRefusedLease() bool {
	return f.ending == watcher.EndedByRefusal && f.standing != lapsed && !f.isCovered()
}

// awaitsOnlyGrant reports whether it would change nothing to find that the server ignores this client.
func (f leaseFacts) awaitsOnlyGrant() bool {
	return f.standing == lapsed || f.isCovered() && f.ending.IsByServer()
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

// factsOf returns what a port's state says about its lease. attempts counts the earlier checks of the lease's term.
// hasStartedOver says that the client has sent a DISCOVER in that term, as one does that has heard a NAK.
func factsOf(now time.Time, s watcher.State, attempts int, hasStartedOver bool) leaseFacts {
	const callsAfterRelease = 3
	isOver := isDue(now, s.Lease.Expires)
	f := leaseFacts{
		needsReply: !s.Confirmed || s.Renewal.Released || isOver && s.Phase != podnet.StateBound || s.Renewal.Why == watcher.EndedByGuest,
		isLastCall: isOver || s.Renewal.Released && !s.Void && attempts+1 >= callsAfterRelease,
		ending:     s.Renewal.Why,
	}
	f.hasGivenLease = now.Before(s.Renewal.GivenUntil)
	if f.hasGivenLease && !hasStartedOver {
		f.needsReply = false
	}
	switch {
	case !s.Lease.Addr.IsValid():
		f.standing = lapsed
	case s.Void:
		f.standing = voided
	case isOver:
		f.standing = expired
	}
	return f
}

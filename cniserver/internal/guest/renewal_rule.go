// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package guest

import (
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// leaseFacts is what one check knows about a lease that its guest or station hasn't renewed.
type leaseFacts struct {
	standing leaseStanding
	// needsReply says that silence doesn't count as a pause: the guest has never used the address, has released it, was
	// refused it, or looks for another.
	needsReply bool
	// isLastCall says that the guest has had all its time to reply.
	isLastCall bool
	// wasRefused says that the server has refused the address in an earlier check.
	wasRefused bool

	// The other fields hold the answers so far, and are empty until their question is asked.
	guest     guestAnswer
	otherHost *probe.Finding
	requests  []serverAnswer
	witnesses []probe.Answer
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
	askAsStranger // Does the server answer anybody?

	checkLater
	takeLease
	keepAddress
	endUse
)

// decideLease is the rule by which use outweighs a message. While a guest uses the address that was leased to it, the node asks
// for a lease, and lets it keep the address while no server answers. That ends when the guest stops using it, the server won't
// give it to this client, or another host has it. Only a server's grant returns an address that the port has lost.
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
	case slices.Contains(f.requests, refused):
		return endUse, watcher.EndedByRefusal
	case len(f.requests) == 0 && (f.standing == inForce || f.standing == expired):
		return askServer, "" // The server probably still has the lease.
	case f.standing == inForce:
		return checkLater, ""
	case f.otherHost == nil:
		return askOtherHosts, ""
	case f.otherHost.Answer == probe.Yes:
		return endUse, watcher.EndedByConflict
	case len(f.requests) == 0:
		return askServer, ""
	case f.standing == lapsed:
		return checkLater, ""
	case f.wasRefused:
		return endUse, watcher.EndedByRefusal
	}
	return f.decideSilence()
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
// so it must answer a stranger both before and after an unanswered request.
func (f leaseFacts) decideSilence() (leaseStep, watcher.Ending) {
	switch {
	case slices.Contains(f.requests, unfinished), slices.ContainsFunc(f.witnesses, func(a probe.Answer) bool { return a != probe.Yes }):
		return keepAddress, ""
	case len(f.witnesses) < len(f.requests):
		return askAsStranger, ""
	case len(f.requests) == 1:
		return askServer, ""
	}
	return endUse, watcher.EndedBySilence
}

// factsOf returns what a port's state says about its lease. attempts counts the earlier checks of the lease's term.
func factsOf(now time.Time, s watcher.State, attempts int) leaseFacts {
	const callsAfterRelease = 3
	isOver := isDue(now, s.Lease.Expires)
	f := leaseFacts{
		needsReply: !s.Confirmed || s.Renewal.Released || isOver && s.Phase != podnet.StateBound || s.Renewal.Why == watcher.EndedByGuest,
		isLastCall: isOver || s.Renewal.Released && !s.Void && attempts+1 >= callsAfterRelease,
		wasRefused: s.Renewal.Why == watcher.EndedByRefusal,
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

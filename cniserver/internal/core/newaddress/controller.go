// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"cmp"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
)

// Only the controller knows which port may use an IP address, a MAC address or a DHCP client identifier. It writes a rejection into
// the attachment's entry, and withdraws it when the conflict ends. A DHCP server that has lost its database causes such conflicts.

const (
	// HandoverTime is how long an ADD waits before it accepts a conflict. A DEL releases its lease shortly before it removes its entry,
	// and the server may lease the address again in between. The controller also needs a moment to withdraw what it has reported on
	// an earlier sandbox.
	HandoverTime = time.Second
	// answerTime is how long an ADD waits for a rejection if somebody has replied to its probe, and no next hop shows that OVN lets
	// the address pass.
	answerTime = 4 * time.Second
	// serverPause is the time between two unanswered questions to the server about a rejected lease.
	serverPause = time.Minute
)

// byReport reads the controller's report when that is due, and acts on a rejection in it.
func byReport(f Facts) Decision {
	if f.Stage == Running && !f.MayDecline {
		return use()
	}
	if due := f.nextRead(); !due.IsZero() && !f.Now.Before(due) {
		return ask(AskReport)
	}
	r := f.Report
	switch {
	case f.Stage == Running && r.Err != nil:
		return fail(Unreadable)
	case r.Rejection == nil, r.Rejection.MayBeOver && r.Holder.State == Gone:
		return Decision{}
	case f.IsRenewalUnanswered: // The server may have leased the address to its holder by now, whose lease a DECLINE would end.
		return wait(f.Now.Add(serverPause), ServerSilent)
	}
	d := byHolder(f)
	if d.Outcome == undecided {
		d = bySharedLease(f)
	}
	return byPool(f, d)
}

// byPool corrects an ADD's decision about a rejected address by whether the server has another one. If so, the ADD doesn't wait for a
// holder that has no lease to lose. If not, a DECLINE would only make the server withhold the workload's reservation.
//
// A VM starts in any case, unless it gets another address now. The stage Running goes on for it, and OVN keeps it from using this one.
func byPool(f Facts, d Decision) Decision {
	waitsInVain := d.Reason == HolderYielding && f.MayDecline && f.Report.Holder.hasNoLeaseToLose(f)
	mayStart := f.IsVM && f.MayDeclineLater
	switch {
	case f.Stage != Published, d.Outcome == Ask:
	case mayStart && f.Declined == f.Addr.Addr(): // ISC dhcpd offers a reserved address again after a DECLINE.
		return use()
	case (waitsInVain || mayStart && d.Outcome == Decline) && !f.HasPool.IsAsked:
		return ask(AskPool)
	case (waitsInVain || d.Outcome == Decline) && f.HasPool.Answer == probe.Yes:
		return f.refuse(Rejected)
	case mayStart:
		return use()
	}
	return d
}

// byHolder waits for a holder that is about to give the address up.
func byHolder(f Facts) Decision {
	holder := f.Report.Holder
	yields, isKnown := holder.isAboutToYield(f)
	if !isKnown {
		return ask(AskWaitedSince)
	}
	why := HolderYielding
	switch {
	case holder.State == Leaving:
		why = HolderLeaving
	case !yields:
		return Decision{}
	}
	switch leftFor := f.Now.Sub(cmp.Or(f.LeavingSince, f.Now)); {
	case f.Stage == Running && (why == HolderYielding || leftFor < DecisionTime):
		return wait(f.Now.Add(HandoverTime), why)
	case f.Stage != Running && f.Report.At.Before(f.Deadline):
		return wait(f.nextRead(), why)
	case f.Stage == AwaitingPort: // The wait for the port ends with an error of its own.
		return use()
	case why == HolderYielding: // A DECLINE would only make the server withhold an address that is about to be free.
		return fail(why)
	}
	return Decision{}
}

// bySharedLease refuses a rejected address. But if the holder has a guest's client identifier, as the original of a clone does, a
// DECLINE could end the lease of both. The node then declines only if the server turns out to tell them apart.
func bySharedLease(f Facts) Decision {
	mayShare := f.Report.Rejection.MayShareLease || f.IsChosenByClientID && f.Report.Holder.MayHideClientID
	switch {
	case !mayShare:
	case f.Stage != Running: // The question needs a port that the node watches.
		return fail(Rejected)
	case !f.LeasedByMAC.IsAsked:
		return ask(AskLeasedByMAC)
	case f.LeasedByMAC.Answer == probe.Unknown:
		return wait(f.Now.Add(serverPause), ServerSilent)
	case f.LeasedByMAC.Answer == probe.No:
		return use()
	}
	return f.refuse(Rejected)
}

// nextRead returns when to read the controller's report, or the zero Time. An ADD without a sign of a conflict makes no request for
// that. A controller inside another program may report only in Events, so a reply to the ADD's probe is such a sign too. On an
// overlay a pod sends no probe, and the silence of its router takes that place.
func (f Facts) nextRead() time.Time {
	r := f.Report
	isSuspect := f.Host.HasReply || f.NextHop.IsAsked && !f.HasOutsideHosts
	switch {
	case f.Stage == Running && r.At.IsZero():
		return f.Now
	case f.Stage != AwaitingPort && f.Stage != Published, f.leavesConflictUntilLater(), f.Stage == Published && !f.IsVM && !f.NextHop.IsAsked:
		return time.Time{}
	case f.Entry.Version != r.Version && (f.Entry.HasProblems || r.Rejection != nil):
		return f.handoverEnd()
	case !f.Entry.HasProblems && !isSuspect && r.Rejection == nil:
		return time.Time{}
	}
	last := later(r.At, f.Since)
	next := last.Add(max(HandoverTime, last.Sub(f.Since)/2))
	if last.Before(f.Deadline) && next.After(f.Deadline) {
		return f.Deadline
	}
	return next
}

// handoverEnd returns from when an ADD accepts a conflict. One that has declined an address already may have to decline many more,
// so it doesn't wait.
func (f Facts) handoverEnd() time.Time {
	if f.Declined.IsValid() {
		return f.Since
	}
	return f.Since.Add(HandoverTime)
}

// leavesConflictUntilLater reports whether a VM's ADD doesn't wait for the controller, because no host has answered its probe. The
// node declines a rejected lease afterwards, usually before the guest has booted.
func (f Facts) leavesConflictUntilLater() bool {
	isInDoubt := f.Host.HasReply
	if f.MayDeclineLater { // Only the stage Running can ask whether a guest shares its lease.
		isInDoubt = f.Host.MAC != nil && !f.IsChosenByClientID
	}
	return f.Stage == Published && f.IsVM && !isInDoubt
}

// byPatience gives the controller time to reject something, unless an answer from the next hop can still make that needless.
func byPatience(f Facts) Decision {
	switch {
	case f.Stage == AwaitingPort && f.Now.Before(f.Deadline):
		return Decision{Outcome: Wait, Until: f.Deadline}
	case f.Stage != Published, f.leavesConflictUntilLater(), f.Flows.Reads > 0:
		return Decision{}
	case !f.IsVM && f.NextHop.At.IsZero(): // The requests end by the deadline.
		return Decision{Outcome: Wait, Until: later(f.Deadline, f.Now.Add(HandoverTime))}
	}
	end := later(f.Since, f.NextHop.At)
	switch {
	case !end.Before(f.Deadline):
	case f.Host.HasReply:
		end = end.Add(answerTime)
	case f.HasLease: // The workload that has the address may answer no ARP.
		end = end.Add(HandoverTime)
	}
	switch {
	case f.Report.At.Before(end):
		return f.askAt(end, AskReport)
	case f.Report.Err != nil:
		return fail(Unreadable)
	}
	return Decision{}
}

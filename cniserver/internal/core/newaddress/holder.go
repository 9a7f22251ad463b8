// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"slices"
	"time"

	ktypes "k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/watcher"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/standing"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// No DHCP message says whether an address is reserved. Only a DECLINE makes every server lease another address from its pool, but it
// also makes some withhold a reserved one. So a new client waits if the holder is about to lose the address, but never for good.

const (
	// longestLeaseWait is how much of a refused holder's lease a new client waits for.
	longestLeaseWait = 5 * time.Minute
	// DecisionTime is how long a holder's node gets to end an address. It needs up to two minutes to find that a server is back.
	DecisionTime = 3 * time.Minute
	// longestDaemonWait is how long a new client waits for a holder's daemon that is down.
	longestDaemonWait = time.Hour
)

// HolderState says what has become of the pod that a rejection names.
type HolderState int

const (
	// Present means that it has what the workload wants. That is also the state if the rejection names no pod.
	Present HolderState = iota
	// Leaving means that it is ending, or can't be read.
	Leaving
	// Gone means that it no longer has it, and that the controller has yet to notice that.
	Gone
)

// Holder is who has what the controller withholds from a workload.
type Holder struct {
	State HolderState
	// UID is that of a guest's pod.
	UID ktypes.UID
	// Guest has the lease of a guest or station with the address. It is the zero Entry for any other holder.
	Guest podnet.Entry
	// Problems are those that a guest's node has recorded.
	Problems []entryproblem.Problem
	// MayHideClientID says that the holder may be a guest whose node has missed its exchange, and so doesn't know its client identifier.
	MayHideClientID bool
	// HasServerJustReturned says that the server was silent for this node less than DecisionTime ago. The holder's node has probably
	// met the same outage, and could decide nothing during it.
	HasServerJustReturned bool
	// WaitedSince is when this node first waited for the end of the guest's lease, for any client. It begins anew with HasReachedServer.
	WaitedSince time.Time
}

// isAboutToYield reports whether a new client should wait for the holder to lose the address. isKnown is false if that depends on
// WaitedSince, which is yet to be asked.
func (h Holder) isAboutToYield(f Facts) (yields, isKnown bool) {
	lease := h.Guest.DHCP
	stands := standing.OfEntry(f.Now, h.Guest)
	left := standing.KnownEnd(h.Guest).Sub(f.Now)
	hasTimeLeft, hasAsked := f.Now.Sub(h.WaitedSince) <= DecisionTime, !h.WaitedSince.IsZero()
	switch {
	case h.State != Present:
		return h.State == Gone, true
	case h.reports(podevent.NICUnplugged): // The new client gets the address as soon as it uses it.
		return hasTimeLeft, hasAsked
	case lease.Expires.IsZero():
		return false, true
	case h.isRefused(stands):
		return left <= longestLeaseWait && -left <= longestDaemonWait, true
	case stands != standing.Overdue || !h.reports(podevent.DHCPLeaseOverdue):
		return (stands == standing.Void || left <= 0) && -left <= longestDaemonWait, true
	// The node of an overdue guest keeps the address until the lease's server answers.
	case lease.Server != f.Server:
		return false, true
	case h.isCutOff():
		return h.HasServerJustReturned, true
	}
	return hasTimeLeft || h.HasServerJustReturned, hasAsked
}

// hasNoLeaseToLose reports whether an ADD would wait in vain for a guest. One that still answers may have set the address statically,
// and a node that lets a lease run out while the server answers is cut off or down.
func (h Holder) hasNoLeaseToLose(f Facts) bool {
	stands := standing.OfEntry(f.Now, h.Guest)
	hasExpired := stands == standing.Overdue && !h.isRefused(stands)
	return h.State == Present && (f.Host.MAC != nil || hasExpired) && !h.HasServerJustReturned
}

func (h Holder) isRefused(stands standing.Standing) bool {
	lease := h.Guest.DHCP
	return stands == standing.Rejected || watcher.Ending(lease.Renewal.Ending).IsByServer() || lease.Answer != nil && lease.Renewal.Refusal.Server.IsValid()
}

// HasReachedServer reports whether the node of an overdue guest gets answers from the server again, and so is about to decide.
func (h Holder) HasReachedServer() bool {
	return slices.ContainsFunc(h.Problems, func(p entryproblem.Problem) bool { return p.DHCP.ServerTest == entryproblem.ServerAnswers })
}

// isCutOff reports whether the holder's node can't ask the server. The node finds the server's return sooner than the gateway's.
func (h Holder) isCutOff() bool {
	return h.reports(podevent.SiteUnreachable) && !h.HasReachedServer()
}

func (h Holder) reports(reason string) bool {
	return slices.ContainsFunc(h.Problems, func(p entryproblem.Problem) bool { return p.Reason == reason })
}

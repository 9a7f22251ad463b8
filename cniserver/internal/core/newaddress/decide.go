// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package newaddress decides whether a workload may use a new address. It does no I/O: package attach calls [Decide], answers the
// question or waits as it is told, and calls it again. It does so at each [Stage], for pods and VMs.
//
// The rules are tried in this order, and the first one that applies decides:
//
//	File           Asks
//	overlay.go     whether the address fits the subnet of a layer2 or layer3 network
//	host.go        whether another host answers for the address, or has the workload's MAC address
//	ovn.go         whether the next hop answers a pod, which shows that the address works
//	controller.go  whether the controller has rejected the address, and whether its holder keeps it (holder.go)
//	ovn.go         whether OVN's flows allow the address
//
// Every wait has an end. The exceptions are two waits after the ADD, during which no other address would work either: for a
// controller that has yet to withdraw its rejection, and for a DHCP server that doesn't answer.
package newaddress

import "time"

// Outcome is what the node does next about an address.
type Outcome int

const (
	// undecided is the result of a rule that doesn't apply.
	undecided Outcome = iota
	// Use means that the workload goes on with the address.
	Use
	// Wait means to decide again at Decision.Until, or as soon as a fact changes.
	Wait
	// Ask means to answer Decision.Question, and to decide again.
	Ask
	// Decline means to send a DECLINE, and to get another lease.
	Decline
	// StartUnconfirmed means that the workload starts, although its address has not been seen to work.
	StartUnconfirmed
	// Fail means that the ADD fails.
	Fail
)

// Question names a fact that takes time or frames to find out.
type Question int

// Each question is named after the field of Facts that its answer sets. AskOffer and AskOfferByClientID set Addr.
const (
	AskOffer Question = iota + 1
	AskOfferByClientID
	AskHost
	AskNextHopAnswers
	AskProxy
	AskKind
	AskNextHop
	AskReport
	AskWaitedSince
	AskPool
	AskLeasedByMAC
	AskFlows
)

// Reason says why the node waits, declines, starts a workload unconfirmed, or fails.
type Reason int

const (
	// OutOfTime means that the ADD has ended before anything was decided.
	OutOfTime Reason = iota + 1
	// OutsideSubnet, AddressOfRouter and WrongMask mean that the server's scope doesn't fit an overlay.
	OutsideSubnet
	AddressOfRouter
	WrongMask
	// HostHasAddress means that another host answers for the address.
	HostHasAddress
	// HostHasMAC means that a running host has the MAC address that the workload has chosen.
	HostHasMAC
	// Unprobed means that the node could not probe for the address, or not find out who has answered.
	Unprobed
	// Rejected means that the controller has rejected the address, and that the holder keeps it.
	Rejected
	// HolderLeaving means that the holder's pod is ending.
	HolderLeaving
	// HolderYielding means that the holder has given the address up, or is about to lose it.
	HolderYielding
	// Unreadable means that the controller's report can't be read.
	Unreadable
	// ServerSilent means that the DHCP server doesn't answer a question that has to precede a DECLINE.
	ServerSilent
	// NextHopSilent means that the gateway has not answered the pod.
	NextHopSilent
	// Dropped means that OVN's flows don't allow the address yet.
	Dropped
)

// Decision is the result of Decide.
type Decision struct {
	Outcome  Outcome
	Question Question
	Until    time.Time
	Reason   Reason
}

// Decide returns what the node does next about an address.
func Decide(f Facts) Decision {
	if f.IsOutOfTime {
		return fail(OutOfTime)
	}
	for _, rule := range []func(Facts) Decision{byOverlay, byOffer, byHost, byNextHop, byReport, byPatience, byFlows} {
		d := rule(f)
		if read := f.nextRead(); d.Outcome == Wait && !read.IsZero() && read.Before(d.Until) {
			d.Until = read
		}
		if d.Outcome != undecided {
			return d
		}
	}
	return use()
}

func use() Decision            { return Decision{Outcome: Use} }
func ask(q Question) Decision  { return Decision{Outcome: Ask, Question: q} }
func fail(why Reason) Decision { return Decision{Outcome: Fail, Reason: why} }
func wait(until time.Time, why Reason) Decision {
	return Decision{Outcome: Wait, Until: until, Reason: why}
}

// askAt asks a question once its time has come.
func (f Facts) askAt(due time.Time, q Question) Decision {
	if f.Now.Before(due) {
		return Decision{Outcome: Wait, Until: due}
	}
	return ask(q)
}

// refuse gets the workload another address if it can take one.
func (f Facts) refuse(why Reason) Decision {
	if !f.MayDecline {
		return fail(why)
	}
	return Decision{Outcome: Decline, Reason: why}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

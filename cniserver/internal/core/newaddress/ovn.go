// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
)

// An answer from the next hop shows that an address works. Silence shows nothing, so the node then reads the flows of port
// security. The node can't ask the next hop for a guest that has yet to start, so for a VM only the flows count.

const (
	// The pause between two reads of the flows doubles from firstFlowPause to LongestFlowPause.
	firstFlowPause, LongestFlowPause = 20 * time.Millisecond, 2 * time.Second
	// lastStepsTime is how much of an ADD's time a busy node keeps for the steps after the wait.
	lastStepsTime = 3 * time.Second
	// longestFirstDelay is about as long as Open vSwitch takes to revalidate the flows of a busy node.
	longestFirstDelay = 25 * time.Millisecond
)

// byNextHop lets a pod start as soon as its next hop answers.
func byNextHop(f Facts) Decision {
	switch {
	case f.Stage != Published || f.IsVM:
		return Decision{}
	case !f.NextHop.IsAsked:
		return f.askAt(f.firstQuestionTime(), AskNextHop)
	case f.NextHop.HasAnswered:
		return use()
	}
	return Decision{}
}

// firstQuestionTime returns when OVN has probably allowed the address on the port. An ARP request that comes too early makes the wait
// longer: Open vSwitch caches the decision to drop it, and keeps dropping until it has revalidated its flows. Allowing the
// address passes through the same OVN components as installing the port, but rarely takes a quarter of the time:
// the API server has answered already, no interface is created, and ovs-vswitchd opens no port.
func (f Facts) firstQuestionTime() time.Time {
	return f.Since.Add(min(f.Node.InstallTime/4, longestFirstDelay))
}

// byFlows waits until nothing on the node shows that OVN drops the address.
//
// On a busy node, a failed ADD would only add to OVN's work. So the deadline doesn't fail the ADD there. The workload then starts
// as soon as OVN is seen to work on other ADDs. The same holds for an ADD that has queued so long that its own time ends before the
// deadline.
func byFlows(f Facts) Decision {
	switch {
	case f.Stage != Published || !f.NeedsFlows, f.IsVM && f.Entry.HasProblems: // The stage Running deals with a VM's problems.
		return Decision{}
	case f.Flows.Reads == 0 && f.IsVM:
		return f.askAt(f.firstQuestionTime(), AskFlows)
	case f.Flows.Reads == 0:
		return ask(AskFlows)
	}
	hasFault := f.Flows.Err != nil || f.Node.HasFault
	mayPass := f.Flows.Allowed == outcome.Passed || f.Flows.Allowed == outcome.Untested && (f.Node.IsBusy || !hasFault)
	isOverdue := !f.Flows.At.Before(f.Deadline)
	isLastChance := f.TimeLeft < LongestFlowPause+lastStepsTime
	switch {
	case mayPass && f.Gateway.IsValid():
		return Decision{Outcome: StartUnconfirmed, Reason: NextHopSilent}
	case mayPass:
		return use()
	case isOverdue && !f.Node.IsBusy:
		return fail(Dropped)
	case f.Node.IsBusy && (isOverdue || isLastChance) && f.Node.IsProgressing:
		return Decision{Outcome: StartUnconfirmed, Reason: Dropped}
	}
	return f.askAt(f.Flows.At.Add(backoff.Delay(firstFlowPause, LongestFlowPause, f.Flows.Reads-1)), AskFlows)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package newaddress

import (
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/podapi"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// world answers the questions of Decide at random, and never resolves a conflict.
type world struct {
	*rand.Rand
	Facts
	// report is what each read returns. hopEnd is when the requests to the next hop end.
	report      Report
	hopEnd      time.Time
	waitedSince time.Time
	// outageEnd is when a controller or DHCP server that is down returns.
	outageEnd time.Time
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func (w *world) maybe() bool { return w.IntN(2) == 0 }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.Int64N(int64(d))) }

func newWorld(r *rand.Rand) *world {
	w := &world{Rand: r, Facts: podAt(oneOf(r, BeforePort, AwaitingPort, Offered, Leased, Published, Published, Running, Running))}
	w.Deadline = began.Add(oneOf(r, installTimeout, 300*time.Millisecond))
	w.Declined = oneOf(r, netip.Addr{}, leased.Addr(), gateway)
	w.IsVM, w.HasLease, w.NeedsFlows, w.HasOutsideHosts = w.maybe(), w.maybe(), w.maybe(), w.maybe()
	w.MayDecline, w.MayDeclineLater, w.IsChosenByClientID = w.IntN(4) > 0, w.maybe(), w.maybe()
	w.NeedsProbe = w.NeedsProbe || w.Stage == Offered
	w.Node = Node{InstallTime: w.upTo(time.Second), IsBusy: w.maybe(), IsProgressing: w.maybe(), HasFault: w.maybe()}
	w.Host = oneOf(r, Host{}, Host{HasReply: true}, Host{HasReply: true, MAC: otherMAC})
	w.outageEnd = began.Add(oneOf(r, 0, w.upTo(time.Hour)))
	if w.Stage == BeforePort {
		w.Addr = netip.Prefix{}
	}
	if w.IntN(4) > 0 {
		w.report = Report{Rejection: &podapi.Rejection{MayBeOver: w.IntN(4) == 0, MayShareLease: w.IntN(4) == 0}, Holder: w.newHolder()}
	}
	return w
}

func (w *world) newHolder() Holder {
	renewal := podnet.GuestRenewal{Ending: oneOf(w.Rand, "", "refusal", "guest"), Doubted: w.IntN(4) == 0, Surplus: uint32(w.IntN(2) * 60)}
	h := guestWithLease(w.upTo(20*time.Minute)-10*time.Minute, renewal)
	h.State, h.MayHideClientID = oneOf(w.Rand, Present, Present, Present, Leaving, Gone), w.maybe()
	for _, reason := range []string{podevent.DHCPLeaseOverdue, podevent.SiteUnreachable, podevent.NICUnplugged} {
		if w.IntN(3) == 0 {
			h.Problems = append(h.Problems, entryproblem.Problem{Reason: reason})
		}
	}
	return h
}

func (w *world) answer(q Question) {
	w.Now = w.Now.Add(w.upTo(50 * time.Millisecond))
	switch q {
	case AskOffer:
		w.Addr, w.IsOfferAsked = oneOf(w.Rand, leased, netip.Prefix{}), true
	case AskOfferByClientID:
		w.IsOfferByClientIDAsked = true
		if w.maybe() {
			w.Addr, w.Host = leased, Host{}
		}
	case AskHost:
		before := w.Host
		w.Host = Host{At: w.Now, MAC: oneOf(w.Rand, net.HardwareAddr(nil), ownMAC, otherMAC, otherMAC), HasCausedDecline: w.maybe()}
		if w.Host.MAC == nil {
			w.Host.Former, w.Host.WasProxy = before.MAC, before.IsProxy.Answer == probe.Yes
		}
	case AskNextHopAnswers:
		w.Host.NextHopAnswers = Answer{true, oneOf(w.Rand, probe.Yes, probe.No, probe.Unknown)}
	case AskProxy:
		w.Host.IsProxy = Answer{true, oneOf(w.Rand, probe.Yes, probe.Yes, probe.No, probe.Unknown)}
	case AskKind:
		w.Host.Kind = oneOf(w.Rand, UnreadableKind, OutsideHost, WorkloadWithAddress, WorkloadWithoutAddress)
	case AskNextHop:
		w.NextHop.IsAsked = true
		w.hopEnd = oneOf(w.Rand, w.Now.Add(w.upTo(3*time.Second)), w.Deadline)
	case AskReport:
		w.Report = w.report
		w.Report.Holder.HasServerJustReturned = w.Now.Before(w.outageEnd.Add(DecisionTime))
		if w.report.Holder.State == Gone && w.Now.After(w.outageEnd) {
			w.Report = Report{}
		}
		if w.IntN(20) == 0 {
			w.Report = Report{Err: errors.New("down")}
		}
		w.Report.At, w.Report.Version = w.Now, w.Entry.Version
	case AskWaitedSince:
		if w.waitedSince.IsZero() {
			w.waitedSince = w.Now
		}
		w.Report.Holder.WaitedSince = w.waitedSince
	case AskPool:
		w.HasPool = Answer{true, oneOf(w.Rand, probe.Yes, probe.No, probe.Unknown)}
	case AskLeasedByMAC:
		w.LeasedByMAC = Answer{true, oneOf(w.Rand, probe.Yes, probe.No)}
		if w.Now.Before(w.outageEnd) {
			w.LeasedByMAC.Answer = probe.Unknown
		}
	case AskFlows:
		w.Flows = Flows{Reads: w.Flows.Reads + 1, At: w.Now, Allowed: oneOf(w.Rand, outcome.Failed, outcome.Failed, outcome.Failed, outcome.Untested)}
	}
}

// pass lets the time of a wait pass, or less if something happens meanwhile.
func (w *world) pass(d Decision) {
	switch {
	case w.Stage == Running: // The reconciler begins a new inquiry.
		if d.Reason == HolderLeaving && w.LeavingSince.IsZero() {
			w.LeavingSince = w.Now
		}
		w.Now = d.Until.Add(w.upTo(10 * time.Second))
		w.Report, w.LeasedByMAC = Report{}, Answer{}
	case w.NextHop.IsAsked && w.NextHop.At.IsZero() && w.hopEnd.Before(d.Until):
		w.Now = later(w.Now, w.hopEnd)
		w.NextHop.At = w.Now
	case w.IntN(4) == 0:
		w.Now = w.Now.Add(w.upTo(d.Until.Sub(w.Now)))
		w.Entry = Entry{HasProblems: w.maybe(), Version: w.Entry.Version + 1}
	default:
		w.Now = d.Until
	}
}

// TestEveryWaitEnds plays inquiries in which no holder ever leaves. An ADD has to end soon after its deadline. Only on a busy node
// may it use up its own time.
func TestEveryWaitEnds(t *testing.T) {
	const addTimeout, mostSteps = 45 * time.Second, 10_000
	seen := map[Outcome]int{}
	random := rand.New(rand.NewPCG(seed.FromEnv(t), 0))
	play := func() {
		w := newWorld(random)
		limit := w.Deadline.Add(answerTime + 2*LongestFlowPause)
		switch {
		case w.Stage == Running:
			limit = later(w.outageEnd, began.Add(10*time.Minute)).Add(longestDaemonWait + DecisionTime)
		case w.Stage == Published && w.Node.IsBusy:
			limit = began.Add(addTimeout + installTimeout)
		}
		for step := 0; ; step++ {
			w.IsRenewalUnanswered = w.Stage == Running && w.IsVM && w.Now.Before(w.outageEnd)
			if w.Stage != Running {
				w.TimeLeft = began.Add(addTimeout).Sub(w.Now)
				w.IsOutOfTime = w.TimeLeft <= 0
			}
			d := Decide(w.Facts)
			seen[d.Outcome]++
			if step == mostSteps || w.Now.After(limit) || d.Outcome == Wait && !d.Until.After(w.Now) {
				t.Fatalf("after %d steps and %v, got %+v for %+v", step, w.Now.Sub(began), d, w.Facts)
			}
			switch d.Outcome {
			case Ask:
				w.answer(d.Question)
			case Wait:
				w.pass(d)
			default:
				return
			}
		}
	}
	for range seed.Count(20_000) {
		play()
	}
	for outcome := Use; outcome <= Fail; outcome++ {
		if seen[outcome] == 0 {
			t.Errorf("no inquiry has led to the outcome %d", outcome)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package attach

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/netip"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/dhcpservers"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/newaddress"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/outcome"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/neigh"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// inquiry gathers the facts about one address at one stage, for as long as newaddress.Decide asks for them.
type inquiry struct {
	s     *Attacher
	a     state.Attachment
	lease dhcp.Lease
	facts newaddress.Facts
	// add is nil after the ADD. started is its field Started.
	add     *state.Add
	started time.Time
	// wanted is what a rejection has to name.
	wanted podevent.Fact
	// wasBusy says that the node was busy when the wait for OVN began.
	wasBusy bool

	// link is where the questions are sent.
	link *dhcp.Link
	// isPortNew says that the link's port was created for this inquiry, and has not been used yet.
	isPortNew bool
	// policy says how to probe for the address.
	policy neigh.Policy
	// hostErr is why a question about a host that has answered has failed.
	hostErr error

	// polling asks the next hop while the inquiry goes on. That ends with a value in hopEnded.
	polling  panics.Group
	hopEnded chan probe.Neighbor
	// hop is the next hop, with a MAC address if it has answered.
	hop probe.Neighbor
}

// newInquiry begins an inquiry about the address of a lease.
func (s *Attacher) newInquiry(stage newaddress.Stage, a state.Attachment, lease dhcp.Lease) *inquiry {
	now, addr := time.Now(), lease.Addr.Addr()
	return &inquiry{
		s: s, a: a, lease: lease, wanted: podevent.Fact{Address: addr}, wasBusy: s.ovn.isNodeBusy(), policy: neigh.QuickCheck,
		facts: newaddress.Facts{
			Stage: stage, Since: now, Deadline: now.Add(s.ovn.timeout), Addr: lease.Addr, Server: lease.Server, HasOutsideHosts: a.Segment().HasOutsideHosts(),
			Workload: newaddress.Workload{MAC: a.HardwareAddr(), IsVM: a.IsVM(), HasLease: a.LeasesIPv4()},
		},
	}
}

// decide returns the decision that the caller has to carry out. That is Wait only in the stage Running, whose caller holds the
// attachment's lock, and so leaves the wait to the reconciler.
func (q *inquiry) decide(ctx context.Context) newaddress.Decision {
	defer q.polling.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		entryChanged := q.refresh(ctx)
		d := newaddress.Decide(q.facts)
		switch {
		case d.Outcome == newaddress.Ask:
			q.ask(ctx, d.Question)
			q.isPortNew = false
		case d.Outcome == newaddress.Wait && q.facts.Stage != newaddress.Running:
			select {
			case q.hop = <-q.hopEnded:
				q.facts.NextHop.At, q.facts.NextHop.HasAnswered = time.Now(), q.hop.MAC != nil
			case <-entryChanged:
			case <-time.After(time.Until(d.Until)):
			case <-ctx.Done():
			}
		default:
			return d
		}
	}
}

// refresh updates the facts that cost nothing to find out. It returns a channel that signals the next change of the entry.
func (q *inquiry) refresh(ctx context.Context) (entryChanged <-chan struct{}) {
	f := &q.facts
	f.Now, f.IsOutOfTime, f.TimeLeft = time.Now(), ctx.Err() != nil, math.MaxInt64
	if left, ok := framebudget.TimeLeft(ctx); ok {
		f.TimeLeft = left
	}
	f.Node.IsBusy = q.wasBusy || q.s.ovn.isNodeBusy()
	f.Node.IsProgressing = q.s.ovn.isProgressing()
	f.Node.HasFault = len(dependency.From(ctx).States().PortFaults()) > 0
	f.Entry, entryChanged = q.s.entries.latest(q.add)
	return entryChanged
}

func (q *inquiry) ask(ctx context.Context, question newaddress.Question) {
	f := &q.facts
	switch question {
	case newaddress.AskOffer:
		q.askOffer(ctx, []byte{}, offerWait)
		f.IsOfferAsked = true
	case newaddress.AskOfferByClientID:
		q.askOffer(ctx, nil, offerByClientIDWait)
		f.IsOfferByClientIDAsked = true
	case newaddress.AskHost:
		q.askHost(ctx)
	case newaddress.AskNextHopAnswers:
		q.askNextHopAnswers(ctx)
	case newaddress.AskProxy:
		q.askProxy(ctx)
	case newaddress.AskKind:
		q.askKind(ctx)
	case newaddress.AskNextHop:
		q.beginAskingNextHop(ctx)
	case newaddress.AskReport:
		f.Report = q.readReport(ctx)
	case newaddress.AskWaitedSince: // All new clients share the wait for the end of one lease.
		holder := &f.Report.Holder
		key := fmt.Sprintf("%s_%s_%d", holder.UID, f.Addr.Addr(), holder.Guest.DHCP.Expires.Unix())
		if holder.HasReachedServer() {
			key += "_answered"
		}
		holder.WaitedSince = q.s.waits.Began(key)
	case newaddress.AskPool:
		f.HasPool = newaddress.Answer{IsAsked: true, Answer: q.askPool(ctx)}
	case newaddress.AskLeasedByMAC:
		f.LeasedByMAC = newaddress.Answer{IsAsked: true, Answer: q.s.guests.AskIfLeasedByMAC(ctx, q.a, q.lease)}
	case newaddress.AskFlows:
		flows, err := q.s.ovn.readFlows.withTimeout(ctx, q.a, f.Addr.Addr())
		if flows.Allowed == outcome.Passed {
			q.s.ovn.noteProgress()
		}
		if ctx.Err() != nil {
			err = nil // The end of the ADD says nothing about Open vSwitch.
		}
		f.Flows = newaddress.Flows{Reads: f.Flows.Reads + 1, At: time.Now(), Allowed: flows.Allowed, Err: err}
	}
}

// beginAskingNextHop waits for the ADD's turn, and then sends the requests in the background. The stage's time begins anew.
func (q *inquiry) beginAskingNextHop(ctx context.Context) {
	polling, done := q.s.ovn.beginPolling(ctx, q.a.Segment())
	q.wasBusy = q.s.ovn.isNodeBusy()
	q.facts.Since = time.Now()
	q.facts.Deadline, _ = polling.Deadline()
	q.facts.NextHop.IsAsked = true
	q.hopEnded = make(chan probe.Neighbor, 1)
	q.polling.Go(func() {
		var addr netip.Addr
		var mac net.HardwareAddr
		defer func() { q.hopEnded <- probe.Neighbor{Addr: addr, MAC: mac} }()
		defer done()
		addr, mac, _ = probe.AwaitNextHop(polling, q.link, q.lease) // After any error, the flows decide.
	})
}

func (q *inquiry) readReport(ctx context.Context) newaddress.Report {
	r := newaddress.Report{At: time.Now(), Version: q.facts.Entry.Version}
	if q.add == nil {
		r.Rejection, r.Err = q.s.pods.RejectionInEntry(ctx, q.a, q.lease)
	} else {
		r.Rejection, r.Err = q.s.pods.RejectionOf(ctx, q.a, q.started, q.wanted)
	}
	if r.Rejection != nil {
		r.Holder = q.s.readHolder(ctx, r.Rejection.Fact, dhcpservers.Server{Segment: q.a.Segment(), Addr: q.facts.Server})
	}
	return r
}

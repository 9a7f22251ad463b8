// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/cnierr"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/panics"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// unansweredError is the error of an ADD to which no DHCP server has replied.
type unansweredError struct {
	exchange error
	facts    *evidence.Unanswered
	// conclusion is the first observation of the finding. Its causes and remedies are in the pod's Event.
	conclusion string
}

func (e *unansweredError) Unwrap() error { return e.exchange }

func (e *unansweredError) Error() string {
	// Error: no DHCP server answers on …
	// Error: no offer comes from … through the relay
	// Remedy: If the network has never worked, check its `vlanID` and the node's switch port. If the network used to work, check the DHCP
	// server and its relay. On a layer2 or layer3 network, `trace` [narrows the causes down](diagnostics.md#behind-ovns-relay).
	return fmt.Sprintf("%s (%v)", e.conclusion, e.exchange)
}

// WithoutConclusion returns an ADD's error without the node's conclusion. A trace has more facts, and may draw another.
func WithoutConclusion(err error) error {
	if unanswered, ok := errors.AsType[*unansweredError](err); ok {
		return unanswered.exchange
	}
	return err
}

// rejectedOfferError is the error of an ADD whose offer doesn't fit the subnet of a layer2 or layer3 network.
type rejectedOfferError struct {
	error
	offer evidence.RejectedOffer
}

func (e *rejectedOfferError) Unwrap() error { return e.error }

// WithRejectedOffer marks an error as the rejection of an offer, so that ExchangeOf finds the offer.
func WithRejectedOffer(offer evidence.RejectedOffer, err error) error {
	return cnierr.WithReason(podevent.DHCPScopeMismatch, &rejectedOfferError{err, offer})
}

// ExchangeOf returns what an ADD's error shows about a DHCP exchange that has led to no lease, or nil if it has another cause.
func ExchangeOf(a *state.Add, err error) *evidence.Exchange {
	if IsAddressMismatch(err) {
		return &evidence.Exchange{Mismatch: err.Error()}
	}
	if rejection, ok := errors.AsType[*rejectedOfferError](err); ok {
		return &evidence.Exchange{Rejected: &rejection.offer, Former: a.Preferred}
	}
	silence, ok := errors.AsType[*dhcp.SilenceError](err)
	if !ok {
		return nil
	}
	exchange := &evidence.Exchange{Refusals: silence.NAKs, Refusal: silence.NAK, Conflict: silence.Conflict, Received: silence.Received, Former: a.Preferred}
	exchange.Defects = describeDefects(silence)
	if unanswered, ok := errors.AsType[*unansweredError](err); ok {
		exchange.Unanswered = unanswered.facts
	}
	return exchange
}

// describeDefects says why the client has discarded replies to its own requests, or returns "" if it has not.
func describeDefects(s *dhcp.SilenceError) string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(s.Discarded)) {
		if dhcpreply.IsDefect(reason) {
			parts = append(parts, fmt.Sprint(s.Discarded[reason], " ", reason))
		}
	}
	return strings.Join(parts, ", ")
}

// isUnanswered reports whether an exchange has sent requests, and got no DHCP message back. Other errors name their own cause.
// A REQUEST shows no answer, because a client that still has a lease on disk begins with one.
func isUnanswered(err error) bool {
	s, ok := errors.AsType[*dhcp.SilenceError](err)
	if !ok {
		return false
	}
	unusable := maps.Clone(s.Discarded)
	delete(unusable, dhcpreply.ForAnotherClient)
	return s.Discovers > 0 && s.Answers == 0 && s.NAKs == 0 && len(unusable) == 0 && s.SendErr == nil
}

// explainSilence adds the node's conclusion to the error of an ADD if no server has replied, and otherwise names the segment.
func (m *Manager) explainSilence(a *state.Add, err error) error {
	if err == nil {
		return nil
	}
	if !isUnanswered(err) {
		return fmt.Errorf("DHCP on %s: %w", a.Segment(), err)
	}
	add := m.describeUnanswered(a)
	// Error: DHCP server … answers other requests from the node, but no offer arrives for …
	// Error: DHCP server … answers through the relay, but no offer arrives
	// Remedy: Look for the pod's MAC address in the DHCP server's log. Enlarge a full DHCP pool, or register the MAC address if the server
	// serves only known clients. If a reserved address is still leased to an old client, delete that lease.
	return &unansweredError{err, add.DHCP.Unanswered, m.hooks.ExplainSilence(a.VM, add)}
}

// describeUnanswered returns what the node knows about an ADD to which no server has replied so far.
func (m *Manager) describeUnanswered(a *state.Add) evidence.Add {
	facts := &evidence.Unanswered{Wiring: evidence.WiringOf(a.Conf, a.Node)}
	m.addServerFacts(facts, a)
	facts.HasLeases = facts.HasLeases || m.HasLeftoverLease(a.Segment(), a.Layer3.Router)
	for _, other := range m.attachments.All() {
		if !other.IsLive() || other.Segment() != a.Segment() {
			continue
		}
		facts.HasLeases = facts.HasLeases || other.LeasesIPv4() && !other.IsVM() && !other.HasFollowedEdit() // A pod can't start without one.
		verdict, problem := m.hooks.SiteOf(other)
		facts.SiteAnswers = facts.SiteAnswers || verdict == sitereport.Reachable
		if problem.Reason == podevent.SiteUnreachable {
			facts.CutOff = entryproblem.Trim([]entryproblem.Problem{problem})[0]
		}
	}
	return evidence.Add{Step: evidence.StepAcquireLease, MAC: a.MAC, DHCP: &evidence.Exchange{Former: a.Preferred, Unanswered: facts}}
}

// addServerFacts adds how the segment's server has behaved while an ADD was asking.
func (m *Manager) addServerFacts(facts *evidence.Unanswered, a *state.Add) {
	if a.AskedSince.IsZero() {
		return
	}
	s, hasLease := m.latestServerOn(a.Segment())
	status := m.Servers.StatusOf(s)
	facts.HasServerStopped = status.Verdict == entryproblem.ServerFellSilent
	facts.HasLeases = hasLease
	if !status.HasAnsweredSince(a.AskedSince) {
		return
	}
	facts.AnsweringServer = status.Found
	if hasLease {
		facts.AnsweringServer = s.Addr
	}
}

// reportWhileUnanswered calls the hook Waiting every few seconds, from when an ADD has had no reply for longer than a working
// server takes. The exchange must use the context that it returns.
func (m *Manager) reportWhileUnanswered(ctx context.Context, add *state.Add) (exchange context.Context, stop func()) {
	const interval = 5 * time.Second
	began := time.Now()
	patience := serverWait
	if add.IsVM() { // It may yet start without a server.
		patience += interval
	}
	a := *add // The ADD goes on changing the original.
	reporting, cancel := context.WithCancel(ctx)
	var reporter panics.Group
	reporter.Go(func() {
		if a.PlannedKind() == state.PodExternalDHCP || backoff.Sleep(reporting, patience) != nil { // The node sees no replies to a plugin.
			return
		}
		a.Prefer(m.readControllerHints(reporting, &a).Former)
		for reporting.Err() == nil {
			waiting := m.describeUnanswered(&a)
			budget := framebudget.From(ctx)
			isQueued := budget.HasQueue() || budget.IsBusy() && waiting.DHCP.Unanswered.AnsweringServer.IsValid()
			if !isQueued && !m.mayWaitForPings(a.Segment(), began) { // Among many ADDs, a request can wait for its turn on the node or at the server.
				m.hooks.OnWaiting(ctx, &a, waiting)
			}
			_ = backoff.Sleep(reporting, interval)
		}
	})
	return dhcpreply.Observe(ctx, func(dhcpreply.Reply) { cancel() }), func() {
		cancel()
		reporter.Wait()
	}
}

// longestPinging is for how long dnsmasq can leave a request unread. It pings up to six addresses in a row, for three seconds each.
const longestPinging = 20 * time.Second

// mayWaitForPings reports whether a request may be waiting behind those of other clients, to which the server makes offers.
func (m *Manager) mayWaitForPings(on state.Segment, began time.Time) bool {
	return time.Since(began) < longestPinging && m.hooks.LastOffer(on).After(began)
}

// explainMissingIPv4 adds a hint to the error of an ADD with IPv6 that got no reply from any DHCPv4 server, unless
// the workload has had an IPv4 lease before.
func explainMissingIPv4(a *state.Add, err error) error {
	if !isUnanswered(err) || a.IPv6 == nil || a.Preferred.IsValid() {
		return err
	}
	// Error: if the network has only IPv6, set ipam.ipv4 to off
	// Remedy: If the network has no DHCPv4 server, make the network [IPv6-only](../guides/ipv6.md#ipv6-only-networks).
	return fmt.Errorf("%w (if the network has only IPv6, set ipam.ipv4 to off, or annotate its ClusterUserDefinedNetwork with ovn-dhcp-ipam/ipv4=off)", err)
}

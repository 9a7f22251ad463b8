// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package leases

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/dhcp"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/sitereport"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/dhcpreply"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// SiteOf returns what the node has last measured between an attachment and the site.
type SiteOf func(state.Attachment) (sitereport.Verdict, entryproblem.Problem)

// unansweredError is the error of an ADD to which no DHCP server has replied, with what the node concludes from that.
type unansweredError struct {
	exchange error
	finding  finding.Finding
	// answeringServer has answered other clients meanwhile.
	answeringServer netip.Addr
}

func (e *unansweredError) Unwrap() error { return e.exchange }

// Error begins with the conclusion, since the tables that quote it may leave out its end.
func (e *unansweredError) Error() string {
	text := e.finding.Message()
	if len(e.finding.Remedies) > 0 {
		text += "; first " + e.finding.Remedies[0].Text
	}
	return fmt.Sprintf(`%s; "kubectl ovn-dhcp trace" finds out more; %v`, text, e.exchange)
}

// WithoutConclusion returns an ADD's error without the causes that the node has named. A trace has more facts, and may rule them out.
func WithoutConclusion(err error) error {
	if unanswered, ok := errors.AsType[*unansweredError](err); ok {
		return unanswered.exchange
	}
	return err
}

// IgnoringServer returns the DHCP server that has answered others, but not a failed ADD, or else the zero Addr.
func IgnoringServer(err error) netip.Addr {
	if unanswered, ok := errors.AsType[*unansweredError](err); ok {
		return unanswered.answeringServer
	}
	return netip.Addr{}
}

// isUnanswered reports whether an exchange has sent requests, and got no DHCP message back. Other errors name their own cause.
func isUnanswered(err error) bool {
	s, ok := errors.AsType[*dhcp.SilenceError](err)
	if !ok {
		return false
	}
	unusable := maps.Clone(s.Discarded)
	delete(unusable, dhcpreply.ForAnotherClient)
	return s.Discovers > 0 && s.Requests == 0 && s.NAKs == 0 && len(unusable) == 0 && s.SendErr == nil
}

// explainSilence adds the node's conclusion to the error of an ADD, if no server has replied.
func (m *Manager) explainSilence(a *state.Add, err error) error {
	if !isUnanswered(err) {
		return err
	}
	facts := assess.UnansweredAdd{Conf: a.Conf, MAC: a.MAC, IsVM: a.IsVM(), WasServed: a.Preferred.IsValid()}
	m.addServerFacts(&facts, a)
	for _, other := range m.attachments.All() {
		if m.siteOf == nil || !other.IsLive() || other.Segment() != a.Segment() {
			continue
		}
		facts.HasLeases = facts.HasLeases || other.LeasesIPv4() && !other.IsVM() && !other.HasFollowedEdit() // A pod can't start without one.
		verdict, problem := m.siteOf(other)
		facts.SiteAnswers = facts.SiteAnswers || verdict == sitereport.Reachable
		if problem.Reason == podevent.SiteUnreachable {
			facts.CutOff = problem.Message
		}
	}
	return &unansweredError{err, assess.OfUnansweredAdd(facts), facts.AnsweringServer}
}

// addServerFacts adds how the server of the node's other leases has behaved while an ADD was asking.
func (m *Manager) addServerFacts(facts *assess.UnansweredAdd, a *state.Add) {
	if a.AskedSince.IsZero() {
		return
	}
	s, ok := m.latestServerOn(a.Segment())
	if !ok {
		return
	}
	status := m.Servers.StatusOf(s)
	facts.HasServerStopped = status.Verdict == entryproblem.ServerFellSilent
	if status.HasAnsweredSince(a.AskedSince) {
		facts.AnsweringServer = s.Addr
	}
	facts.HasLeases = true
}

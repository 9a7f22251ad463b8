// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpservers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/state"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/entryproblem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/rawlink"
)

const (
	// shortestTestGap is the time between two routine tests of a server that answers.
	shortestTestGap = 10 * time.Second
	// The time between two tests of a silent server doubles from firstTestGap to LongestTestGap.
	firstTestGap = 30 * time.Second
	// LongestTestGap is also how long an answer speaks for a server if nothing new casts doubt on it.
	LongestTestGap = 10 * time.Minute
	// renewalTimeout bounds the renewal for a KnownClient, which may have to wait for other work on its lease.
	renewalTimeout = 8 * time.Second
)

// Question sends a request to a server. It returns probe.Unknown if it could not be sent.
type Question func(context.Context) probe.Answer

// KnownClient is a client whose lease the node can renew early, to test a server that ignores unknown clients.
type KnownClient struct {
	Granted time.Time
	// Unanswered counts the client's requests since then.
	Unanswered int
	// Renew asks by broadcast, and records the new lease. Like any renewal, it passes the replies to the Table.
	Renew func(context.Context) error
}

// Test returns whether a server is at work. It sends nothing if the server has answered since a time, or has recently failed a test.
// It returns probe.Unknown if a partner serves the server's clients. asStranger asks as an unknown client, and may be nil.
func (t *Table) Test(ctx context.Context, s Server, since time.Time, asStranger Question) probe.Answer {
	unlock, err := t.tests.Lock(ctx, fmt.Sprint(s), nil)
	if err != nil {
		return probe.Unknown
	}
	defer unlock()
	isForTurn := asStranger != nil && t.takeTestForTurn(s)
	switch status := t.StatusOf(s); {
	case status.isAtWorkSince(since):
		return probe.Yes
	case status.needsTurns() && t.now().Before(status.NextTest) && !isForTurn:
		return probe.No
	}
	result := probe.Unknown
	for _, ask := range t.questionsFor(s, asStranger) {
		answer := ask(ctx)
		if answer != probe.Unknown {
			result = probe.No
		}
		if t.StatusOf(s).isAtWorkSince(since) {
			break
		}
		if answer == probe.Yes && !t.StatusOf(s).HasAnsweredSince(since) {
			t.followPartner(ctx, s)
			result = probe.Unknown
			break
		}
		if errors.Is(ctx.Err(), context.Canceled) {
			return probe.Unknown
		}
		if ctx.Err() != nil {
			result = probe.Unknown
			break
		}
	}
	t.update(s, func(r *record, now time.Time) {
		if r.HasAnsweredSince(since) {
			result = probe.Yes
		}
		r.finishTest(now, result)
		if r.MayBeRecovering {
			result = probe.No
		}
	})
	return result
}

func (t *Table) takeTestForTurn(s Server) (has bool) {
	t.update(s, func(r *record, _ time.Time) { has, r.hasTestForTurn = r.hasTestForTurn, false })
	return has
}

// Search tests AnyOn. find asks all servers as an unknown client, and returns one that answers.
func (t *Table) Search(ctx context.Context, on state.Segment, since time.Time, find func(context.Context) (netip.Addr, probe.Answer)) {
	var found netip.Addr
	t.Test(ctx, AnyOn(on), since, func(ctx context.Context) (answer probe.Answer) {
		found, answer = find(ctx)
		return answer
	})
	t.update(AnyOn(on), func(r *record, _ time.Time) { r.Found = cmp.Or(found, r.Found) })
}

// HastenTest returns when a server can next be tested for a workload that waits to start. That workload repeats its requests in
// any case, and gets no answer from a server that has returned with a full pool. So these tests don't become ever rarer.
func (t *Table) HastenTest(s Server) (due time.Time) {
	t.update(s, func(r *record, _ time.Time) {
		if soon := r.Tested.Add(firstTestGap); soon.Before(r.NextTest) {
			r.NextTest = soon
		}
		due = r.NextTest
	})
	return due
}

func (s Status) isAtWorkSince(t time.Time) bool { return s.HasAnsweredSince(t) && !s.MayBeRecovering }

func (r *record) finishTest(now time.Time, result probe.Answer) {
	r.Tested = now
	r.NextTest = now.Add(shortestTestGap)
	if result != probe.No {
		return
	}
	r.NextTest = now.Add(backoff.Delay(firstTestGap, LongestTestGap, r.failedTests))
	r.failedTests++
	r.MayBeRecovering = false
	r.Verdict = entryproblem.ServerSilent
	if r.hasAnsweredStranger {
		r.Verdict = entryproblem.ServerFellSilent
	}
}

// questionsFor returns the questions of a test. That of a stranger changes no lease, so it comes first unless the server ignores it.
func (t *Table) questionsFor(s Server, asStranger Question) (questions []Question) {
	var known record
	t.update(s, func(r *record, _ time.Time) { known = *r })
	for _, c := range chooseClients(t.knownClientsOf(s), known.failedTests) {
		questions = append(questions, func(ctx context.Context) probe.Answer { return t.askKnownClient(ctx, s, c) })
	}
	if asStranger == nil {
		return questions
	}
	position := 0
	if known.ignoresStranger {
		position = len(questions)
	}
	return slices.Insert(questions, position, func(ctx context.Context) probe.Answer { return t.askStranger(ctx, s, asStranger) })
}

func (t *Table) knownClientsOf(s Server) (all []KnownClient) {
	for _, o := range t.owners {
		all = append(all, o.KnownClients(s)...)
	}
	return all
}

// followPartner rebinds a server's other clients, after another server has renewed one of them. Otherwise they would renew in
// vain until T2, as they do with a standby of Kea whose primary has returned.
func (t *Table) followPartner(ctx context.Context, s Server) {
	t.NoteTakeover(s)
	for _, c := range t.knownClientsOf(s) {
		if t.askKnownClient(ctx, s, c) != probe.Yes {
			return
		}
	}
}

// chooseClients returns the client that the server most probably still serves, and one of the others in turn.
func chooseClients(all []KnownClient, failedTests int) []KnownClient {
	if len(all) < 2 {
		return all
	}
	slices.SortFunc(all, func(a, b KnownClient) int { return cmp.Or(a.Unanswered-b.Unanswered, b.Granted.Compare(a.Granted)) })
	others := all[1:]
	return []KnownClient{all[0], others[failedTests%len(others)]}
}

func (t *Table) askStranger(ctx context.Context, s Server, ask Question) probe.Answer {
	answer := ask(ctx)
	if answer != probe.Yes {
		return answer
	}
	wasSilent := false
	t.update(s, func(r *record, now time.Time) {
		wasSilent = r.IsSilent()
		if r.Verdict != entryproblem.ServerAnswers {
			r.Status = Status{Verdict: entryproblem.ServerAnswers, FirstAnswer: now, MayBeRecovering: r.needsTurns()}
			r.outage = outage{}
		}
		if wasSilent {
			r.Returned = now
		}
		r.LastAnswer = now
		r.hasAnsweredStranger, r.ignoresStranger = true, false
	})
	if wasSilent {
		t.notifyOwners(s.Segment)
	}
	return answer
}

func (t *Table) askKnownClient(ctx context.Context, s Server, c KnownClient) probe.Answer {
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	switch err := c.Renew(ctx); {
	case err == nil:
		t.update(s, func(r *record, _ time.Time) { r.ignoresStranger = !r.hasAnsweredStranger })
		return probe.Yes
	case errors.Is(err, rawlink.ErrNoAnswer):
		return probe.No
	}
	return probe.Unknown
}

// answersInRow is how many requests a server must answer without a retransmission, to show that it doesn't drop requests at random.
const answersInRow = 8

// Stranger asks a server as an unknown client, like probe.Prober.AskServer. It is nil if the node may not pose as one.
type Stranger func(ctx context.Context, repetitions int) probe.Answer

// Question returns the stranger's question with so many repetitions, or nil for a nil Stranger.
func (ask Stranger) Question(repetitions int) Question {
	if ask == nil {
		return nil
	}
	return func(ctx context.Context) probe.Answer { return ask(ctx, repetitions) }
}

// TestForLoss is Test before a client's unanswered requests are blamed on the server's intent. An overloaded server also answers
// some requests and not others. The result is then probe.Unknown.
func (t *Table) TestForLoss(ctx context.Context, s Server, asStranger Stranger) probe.Answer {
	since := t.now()
	if answer := t.Test(ctx, s, since, asStranger.Question(0)); answer != probe.Yes {
		return answer
	}
	unlock, err := t.tests.Lock(ctx, fmt.Sprint(s), nil)
	if err != nil {
		return probe.Unknown
	}
	defer unlock()
	known := t.StatusOf(s)
	if known.LossTested.After(since) || known.LossResult == probe.Unknown && since.Sub(known.LossTested) < shortestTestGap {
		return known.LossResult
	}
	result := t.askForLoss(ctx, s, asStranger)
	t.update(s, func(r *record, now time.Time) { r.LossTested, r.LossResult = now, result })
	return result
}

// askForLoss asks as a stranger, or through known clients if the server ignores strangers.
func (t *Table) askForLoss(ctx context.Context, s Server, asStranger Stranger) probe.Answer {
	var ignoresStranger bool
	t.update(s, func(r *record, _ time.Time) { ignoresStranger = r.ignoresStranger })
	if asStranger != nil && !ignoresStranger {
		if answer := t.askStranger(ctx, s, asStranger.Question(answersInRow)); answer != probe.No {
			return answer
		}
	}
	return askInRow(framebudget.Once(ctx), t.questionsFor(s, nil))
}

// askInRow repeats the first of some questions that gets an answer.
func askInRow(ctx context.Context, questions []Question) probe.Answer {
	answers := 0
	for i := 0; i < len(questions) && answers == 0; i++ {
		for answers < answersInRow && questions[i](ctx) == probe.Yes {
			answers++
		}
	}
	if answers < answersInRow {
		return probe.Unknown
	}
	return probe.Yes
}

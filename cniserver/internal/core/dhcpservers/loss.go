// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package dhcpservers

import (
	"context"
	"fmt"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/internal/core/probe"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/framebudget"
)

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

// askForLoss asks as a stranger, or through witnesses if the server ignores strangers.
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

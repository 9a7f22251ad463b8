// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
)

const (
	// auditedNodesAtOnce is how many nodes probe for addresses at the same time.
	auditedNodesAtOnce = 8
	// addressesPerQuestion is small, because older daemons probe for all of them at once, and give up after five seconds.
	addressesPerQuestion = 3
	// requestsPerQuestion keeps a question below the controller's limit even with the longest names, and doesn't hold it up.
	requestsPerQuestion = 64
	// auditPatience is how long the command goes on without progress. It is enough for a daemon's restart.
	auditPatience = 30 * time.Second
)

var (
	errTooOldForAudit = errors.New("its release is too old for this command")
	errOtherNode      = errors.New("only the daemons of other nodes have answered")
)

// auditInquiry asks the daemons until they have checked all addresses, or make no more progress.
type auditInquiry struct {
	facts         *auditrules.AuditFacts
	progress      *progress
	readPods      func(context.Context) error
	askNode       func(ctx context.Context, node string, q evidence.Question) (*evidence.Node, error)
	askController func(context.Context, evidence.Question) (*evidence.Controller, error)

	// mu guards facts while the nodes are asked.
	mu sync.Mutex
}

// run completes the facts, and returns the failures that have lasted.
func (in *auditInquiry) run(ctx context.Context) (failures []string) {
	in.facts.Ports = map[string][]evidence.AuditedPort{}
	for _, err := range in.persist(ctx) {
		if apierrors.IsForbidden(err) {
			err = fmt.Errorf("a cluster administrator can have the addresses checked: %w", forbiddenIn(err))
		}
		failures = append(failures, err.Error())
	}
	slices.Sort(failures)
	return slices.Compact(failures)
}

// forbiddenIn returns the API's own error, which is the same for all nodes.
func forbiddenIn(err error) error {
	for apierrors.IsForbidden(errors.Unwrap(err)) {
		err = errors.Unwrap(err)
	}
	return err
}

// isFinal reports whether it is useless to ask again.
func isFinal(err error) bool {
	return apierrors.IsForbidden(err) || errors.Is(err, errTooOldForAudit) || errors.Is(err, errOtherNode)
}

// persist repeats the rounds, which return how many addresses are worth another try. It returns the errors of the last ones.
func (in *auditInquiry) persist(ctx context.Context) []error {
	least := math.MaxInt
	var advanced time.Time
	for {
		unasked, ofNodes := in.askNodes(ctx, !advanced.IsZero())
		unreviewed, ofController := in.review(ctx)
		left := 2*unasked + unreviewed // An address has two steps, and each is progress.
		errs := slices.Concat(ofNodes, ofController)
		if left < least {
			least = left
			advanced = time.Now()
		}
		stalled := time.Since(advanced)
		if left == 0 || stalled >= auditPatience {
			return errs
		}
		in.progress.set("addresses without an answer: %d; asking again", unasked+unreviewed)
		if backoff.Sleep(ctx, time.Second+stalled/2) != nil {
			return errs
		}
	}
}

// askNodes is one round of questions to the nodes.
func (in *auditInquiry) askNodes(ctx context.Context, isRetry bool) (left int, errs []error) {
	size := addressesPerQuestion
	if isRetry {
		size = 1
		if err := in.readPods(ctx); err != nil { // A workload may have stopped, migrated or adopted its address.
			errs = append(errs, err)
		}
	}
	questions, total := in.facts.Questions(size)
	done := 0
	count := func(addresses int) {
		done += addresses
		in.progress.count("asked the nodes for %d of %d addresses", done, total)
	}
	if total > 0 {
		count(0)
	}
	failures := map[string]error{}
	var all errgroup.Group
	all.SetLimit(auditedNodesAtOnce)
	for node := range questions {
		all.Go(func() error {
			err := in.askInTurn(ctx, node, questions[node], count)
			in.mu.Lock()
			defer in.mu.Unlock()
			failures[node] = err
			return nil
		})
	}
	_ = all.Wait() // The errors are in failures.
	open, left := in.facts.Questions(size)
	for node, err := range failures {
		if err != nil {
			errs = append(errs, fmt.Errorf("ask the daemon of node %s: %w", node, err))
		}
		for _, q := range open[node] {
			if isFinal(err) {
				left -= q.Addresses
			}
		}
	}
	return left, errs
}

// askInTurn puts questions to a node, until one fails.
func (in *auditInquiry) askInTurn(ctx context.Context, node string, questions []auditrules.NodeQuestion, count func(addresses int)) error {
	for _, q := range questions {
		limited, cancel := context.WithTimeout(ctx, auditrules.AuditAnswerTime+askTimeout)
		answer, err := in.askNode(limited, node, q.Question())
		cancel()
		if err != nil || answer.Audit == nil {
			return cmp.Or(err, errTooOldForAudit)
		}
		in.mu.Lock()
		in.facts.AddAnswer(*answer)
		count(q.Addresses)
		in.mu.Unlock()
	}
	return nil
}

// review is one round of questions to the controller. One that has just started may not know all ports yet.
func (in *auditInquiry) review(ctx context.Context) (left int, errs []error) {
	requests := in.facts.Requests()
	in.facts.Reviews = nil
	for part := range slices.Chunk(requests, requestsPerQuestion) {
		if err := in.addReviews(ctx, part); err != nil {
			errs = []error{fmt.Errorf("ask the controller: %w", err)}
			break
		}
		in.progress.count("checked %d of %d addresses with the controller", len(in.facts.Reviews), len(requests))
	}
	if slices.ContainsFunc(errs, isFinal) {
		return 0, errs
	}
	return len(requests) - len(slices.DeleteFunc(slices.Clone(in.facts.Reviews), isUnreviewed)), errs
}

func isUnreviewed(r evidence.GrantReview) bool { return r.Refusal == nil }

func (in *auditInquiry) addReviews(ctx context.Context, requests []evidence.GrantRequest) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := in.askController(ctx, evidence.AuditQuestion{Requests: requests}.Question())
	switch {
	case err != nil:
		return err
	case answer.Busy:
		return errors.New("it is busy; try again")
	case len(answer.Audit) != len(requests):
		return errTooOldForAudit
	}
	in.facts.Reviews = append(in.facts.Reviews, answer.Audit...)
	return nil
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// auditCollector collects the facts for the audit command.
type auditCollector struct {
	from    cluster
	daemons daemons
	// namespace and network are "" for all.
	namespace, network string
	selects            func(*corev1.Pod) bool

	facts auditrules.AuditFacts
	// readsOthers says that the pods of all namespaces are read, since they may have used the same addresses.
	readsOthers bool
	// warnings names the daemons that have not answered, and what else could not be read.
	warnings []string
}

func (c *auditCollector) collect(ctx context.Context) error {
	p := startProgress(os.Stderr)
	defer p.stop()
	if err := c.readObjects(ctx, p); err != nil {
		return err
	}
	open := slices.DeleteFunc(slices.Clone(c.facts.Records), func(r assess.Record) bool { return assess.AuditReadiness(r) != assess.AuditNotReady })
	if len(open) == 0 {
		return nil
	}
	if err := c.daemons.locate(ctx); err != nil {
		c.warnings = append(c.warnings, err.Error())
		return nil
	}
	if err := c.readOthers(ctx, p); err != nil {
		return err
	}
	c.daemons.pluginType = cmp.Or(c.daemons.pluginType, c.pluginTypeOf(ctx, open))
	if api := c.daemons.api; api != nil {
		if err := api.EachNode(ctx, "", func(node *corev1.Node) { c.facts.Nodes = append(c.facts.Nodes, node) }); err != nil {
			c.warnings = append(c.warnings, fmt.Sprintf("can't check whether nodes have the addresses on other VLANs: %v", err))
		}
	}
	inquiry := auditInquiry{
		facts: &c.facts, progress: p, askNode: c.askNode, askController: c.askController,
		readPods: func(ctx context.Context) error { return c.readPods(ctx, nil) },
	}
	c.warnings = append(c.warnings, inquiry.run(ctx)...)
	return nil
}

func (c *auditCollector) readOthers(ctx context.Context, p *progress) error {
	if c.namespace == "" {
		return nil
	}
	c.readsOthers = true
	err := c.readPods(ctx, p)
	if !apierrors.IsForbidden(err) {
		return err
	}
	c.readsOthers = false
	c.warnings = append(c.warnings, fmt.Sprintf("can't check whether workloads of other namespaces have used the same addresses: %v", err))
	return nil
}

// readObjects collects what the API server knows. It asks no daemon, so no frame is sent to a network.
func (c *auditCollector) readObjects(ctx context.Context, p *progress) error {
	if err := c.readPods(ctx, p); err != nil {
		return err
	}
	c.readDaemonPods(ctx)
	return nil
}

// readPods replaces the records, unless it fails.
func (c *auditCollector) readPods(ctx context.Context, p *progress) error {
	scope := c.namespace
	if c.readsOthers {
		scope = ""
	}
	read := 0
	isOnNetwork := networkMatcher(ctx, c.from, c.network)
	byChoice := map[bool][]assess.Record{}
	err := c.from.EachPod(ctx, scope, "", func(pods []corev1.Pod) error {
		for _, pod := range pods {
			for _, r := range auditrules.AuditedRecords(&pod) {
				isChosen := (c.namespace == "" || pod.Namespace == c.namespace) && c.selects(&pod) && isOnNetwork(r.NADKey)
				byChoice[isChosen] = append(byChoice[isChosen], r)
			}
		}
		read += len(pods)
		p.set("read %d pods", read)
		return nil
	})
	if err != nil {
		return fmt.Errorf("read pods: %w", err)
	}
	c.facts.Now = time.Now()
	c.facts.Records = byChoice[true]
	c.facts.Others = byChoice[false]
	return nil
}

func (c *auditCollector) readDaemonPods(ctx context.Context) {
	if c.daemons.usesSockets() || len(c.facts.Records) == 0 {
		return
	}
	reader := healthReader{api: c.daemons.api, namespace: c.daemons.namespace}
	if err := reader.refresh(ctx); err != nil {
		c.warnings = append(c.warnings, fmt.Sprintf("can't read the daemons' pods, so a gap that still goes on may be missing: %v", err))
		return
	}
	c.facts.Daemons = &reader.last.Daemons
}

// pluginTypeOf returns the type that most attachments' NADs have, from which the path of the node daemons' socket follows.
func (c *auditCollector) pluginTypeOf(ctx context.Context, records []assess.Record) string {
	nads := newNADCache(c.from)
	counts := map[string]int{}
	commonest := wire.OVNKubernetes
	for _, r := range records {
		nad := podnet.NADName(r.NADKey)
		namespace, name, _ := strings.Cut(nad, "/")
		config, _ := nads.NADConfig(ctx, namespace, name) // The NAD of a running pod may have been deleted.
		conf := nadconfig.Read(nad, config, "").Conf
		if conf == nil || !nadconfig.StandardType(conf.Type) { // A tenant's NAD must not choose the socket.
			continue
		}
		counts[conf.Type]++
		if counts[conf.Type] > counts[commonest] {
			commonest = conf.Type
		}
	}
	return commonest
}

// askNode asks a node's daemon. Of several sockets it tries each, since a daemon does nothing about the pods of other nodes.
func (c *auditCollector) askNode(ctx context.Context, node string, q evidence.Question) (*evidence.Node, error) {
	var failure error
	d := c.daemons
	for d.nodeSocket = range strings.SplitSeq(c.daemons.nodeSocket, ",") {
		answer, err := answered[evidence.Node](d.node(ctx, node, q))
		if err == nil && answer.Name == node {
			return answer, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, cmp.Or(failure, errOtherNode)
}

// askController may ask that of any zone, since each knows the addresses and grants of all.
func (c *auditCollector) askController(ctx context.Context, q evidence.Question) (*evidence.Controller, error) {
	return answered[evidence.Controller](c.daemons.controller(ctx, c.workingZone(), q))
}

// workingZone returns a node that has answered and has a ready controller of its own, or "".
func (c *auditCollector) workingZone() string {
	if d := c.facts.Daemons; d != nil && d.HasZones {
		for _, node := range slices.Sorted(maps.Keys(c.facts.Ports)) {
			if d.ZoneProblem(node) == "" {
				return node
			}
		}
	}
	return ""
}

const (
	// auditedNodesAtOnce is how many nodes probe for addresses at the same time.
	auditedNodesAtOnce = 8
	// addressesPerQuestion is small, because a daemon has only auditrules.AuditAnswerTime to probe for them.
	addressesPerQuestion = 3
	// requestsPerQuestion keeps a question below the controller's limit even with the longest names, and doesn't hold it up.
	requestsPerQuestion = 64
	// auditPatience is how long the command goes on without progress. It is enough for a daemon's restart.
	auditPatience = 30 * time.Second
)

var (
	errNoAuditAnswer  = errors.New("its answer leaves out the question about audit mode")
	errAuditTurnedOff = errors.New(assess.ObserverIsOff(observer.Audit))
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
	return apierrors.IsForbidden(err) || errors.Is(err, errNoAuditAnswer) || errors.Is(err, errAuditTurnedOff) || errors.Is(err, errOtherNode)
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
		if err == nil && answer.DisabledObservers.Has(observer.Audit) { // The entries are about to lose their reports.
			return errAuditTurnedOff
		}
		if err != nil || answer.Audit == nil {
			return cmp.Or(err, errNoAuditAnswer)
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
		return errNoAuditAnswer
	}
	in.facts.Reviews = append(in.facts.Reviews, answer.Audit...)
	return nil
}

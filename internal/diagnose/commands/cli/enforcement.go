// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"sync"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/backoff"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/status"
)

// The annotation only says what OVN should enforce. So a command asks whether the controller is in step before it claims more.

// checkEnforcement withdraws what an attachment says about its port if its controller may not be in step, and reports that.
func (l *lister) checkEnforcement(a *status.Attachment) (isInDoubt bool) {
	isInDoubt = l.doubtsController(a.Node)
	if isInDoubt {
		a.DoubtPort()
	}
	if _, isNoted := l.firstDoubts[a.Node]; !isNoted && l.firstDoubts != nil {
		l.firstDoubts[a.Node] = isInDoubt
	}
	return isInDoubt
}

// doubtDrops turns the outages that rest on an attachment's port security into risks.
func doubtDrops(a *status.Attachment) {
	if !slices.ContainsFunc(a.Findings, assess.IsInferredOutage) {
		return
	}
	findings := assess.WithDoubtedDrops(a.Findings)
	a.Findings = nil
	a.Problems = nil
	a.AddFindings(findings)
}

// doubtsController reports whether a node's controller may not be in step.
func (l *lister) doubtsController(node string) bool {
	doubt := l.daemons().ControllerDoubt(node)
	if l.local != nil {
		doubt = l.local.doubt(l.ctx, node)
	}
	if doubt != "" { // Any other doubt has a finding.
		l.miss("%s", assess.DescribeDoubt(doubt))
	}
	return doubt != "" || l.daemons().EnforcementDoubt(node) != ""
}

// hasControllerChanged reports whether a controller has come into doubt or out of it since a watch has listed its pods.
func (l *lister) hasControllerChanged() bool {
	for node, wasInDoubt := range l.firstDoubts {
		if l.doubtsController(node) != wasInDoubt {
			return true
		}
	}
	return false
}

// followPods is the cluster's FollowPods, but also ends without an error when hasControllerChanged, since no pod shows that.
func (l *lister) followPods(ctx context.Context, namespace, node string, begin func(), changed func(*corev1.Pod)) error {
	var mu sync.Mutex // guards the lister
	locked := func(do func()) {
		mu.Lock()
		defer mu.Unlock()
		do()
	}
	var checker sync.WaitGroup
	defer checker.Wait()
	round, endRound := context.WithCancel(ctx)
	defer endRound()
	l.firstDoubts = map[string]bool{}
	checker.Go(func() {
		for backoff.Sleep(round, watchPause) == nil {
			locked(func() {
				if l.hasControllerChanged() {
					endRound()
				}
			})
		}
	})
	err := l.from.FollowPods(round, namespace, node, func() { locked(begin) }, func(pod *corev1.Pod) { locked(func() { changed(pod) }) })
	if round.Err() != nil {
		return ctx.Err()
	}
	return err
}

// localTimeout limits the wait for a daemon on this host, which answers from memory.
const localTimeout = 3 * time.Second

// localDaemons asks the daemons of a directory of objects, as far as they run on this host.
type localDaemons struct {
	dir directorySource
	// doubts has the results by node, and answers those by socket, since askedAt.
	doubts  map[string]string
	answers map[string]assess.DaemonAnswer
	askedAt time.Time
}

// newLocalDaemons returns nil unless the objects are in a directory.
func newLocalDaemons(from cluster) *localDaemons {
	if dir, ok := from.(directorySource); ok {
		return &localDaemons{dir: dir}
	}
	return nil
}

// doubt is assess.Daemons.ControllerDoubt for a directory.
func (c *localDaemons) doubt(ctx context.Context, node string) string {
	c.forgetOldAnswers()
	doubt, isKnown := c.doubts[node]
	if !isKnown {
		doubt = c.ask(ctx, c.dir.ControllerSocket(node)).ControllerDoubt()
		c.doubts[node] = doubt
	}
	return doubt
}

// ask returns the answer of the daemon on a socket, which is empty for the socket "".
func (c *localDaemons) ask(ctx context.Context, socket string) assess.DaemonAnswer {
	c.forgetOldAnswers()
	if _, isAsked := c.answers[socket]; !isAsked {
		c.answers[socket] = askForDependencies(ctx, socket)
	}
	return c.answers[socket]
}

func (c *localDaemons) forgetOldAnswers() {
	if time.Since(c.askedAt) >= healthLasts {
		c.doubts = map[string]string{"": ""}
		c.answers = map[string]assess.DaemonAnswer{"": {}}
		c.askedAt = time.Now()
	}
}

func askForDependencies(ctx context.Context, socket string) assess.DaemonAnswer {
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	answer, err := answered[dependenciesAnswer](tracesocket.Ask(ctx, socket, evidence.DependenciesQuestion()))
	if err == nil {
		return answer.facts()
	}
	// A user who may not ask gets other errors.
	isSilent := ctx.Err() != nil || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, fs.ErrNotExist)
	return assess.DaemonAnswer{Err: err, IsSilent: isSilent}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/status"
)

// The annotation only says what OVN should enforce. So a command asks whether the controller is in step before it claims more.

// checkEnforcement withdraws what an attachment says about its port if its controller may not be in step.
func (l *lister) checkEnforcement(a *status.Attachment) {
	doubt := l.daemons().ControllerDoubt(a.Node)
	if l.local != nil {
		doubt = l.local.doubt(l.ctx, a.Node)
	}
	if doubt != "" { // Any other doubt has a finding.
		l.miss("%s", assess.DescribeDoubt(doubt))
	}
	if doubt != "" || l.daemons().EnforcementDoubt(a.Node) != "" {
		a.DoubtPort()
	}
}

// localTimeout limits the wait for a controller on this host, which answers from memory.
const localTimeout = 3 * time.Second

// localControllers asks the controllers of a directory of objects, as far as they run on this host.
type localControllers struct {
	dir directorySource
	// doubts has the results by node, and answers those by socket, since askedAt.
	doubts  map[string]string
	answers map[string]assess.DaemonAnswer
	askedAt time.Time
}

// newLocalControllers returns nil unless the objects are in a directory.
func newLocalControllers(from cluster) *localControllers {
	if dir, ok := from.(directorySource); ok {
		return &localControllers{dir: dir}
	}
	return nil
}

// doubt is assess.Daemons.ControllerDoubt for a directory.
func (c *localControllers) doubt(ctx context.Context, node string) string {
	if time.Since(c.askedAt) >= healthLasts {
		c.doubts = map[string]string{"": ""}
		c.answers = map[string]assess.DaemonAnswer{"": {}}
		c.askedAt = time.Now()
	}
	if doubt, isKnown := c.doubts[node]; isKnown {
		return doubt
	}
	socket := c.dir.ControllerSocket(node)
	if _, isAsked := c.answers[socket]; !isAsked {
		c.answers[socket] = askLocalController(ctx, socket)
	}
	c.doubts[node] = c.answers[socket].ControllerDoubt()
	return c.doubts[node]
}

func askLocalController(ctx context.Context, socket string) assess.DaemonAnswer {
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

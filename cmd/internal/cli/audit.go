// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/auditrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/assess/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	// auditedNodesAtOnce is how many nodes probe for addresses at the same time.
	auditedNodesAtOnce = 8
	// maxAuditItems is how many pods or requests one question names. That keeps it below the daemons' limit even with the
	// longest names, and doesn't hold up the controller.
	maxAuditItems = 64
)

var errTooOldForAudit = errors.New("its release is too old for this command")

// auditCollector collects the facts for the audit command.
type auditCollector struct {
	from    cluster
	daemons daemons
	// namespace and network are "" for all.
	namespace, network string
	selects            func(*corev1.Pod) bool

	facts auditrules.AuditFacts
	// failures names the daemons that have not answered, and warnings what else could not be read.
	failures, warnings []string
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
		c.failures = append(c.failures, err.Error())
		return ctx.Err()
	}
	c.daemons.pluginType = cmp.Or(c.daemons.pluginType, c.pluginTypeOf(ctx, open))
	if api := c.daemons.api; api != nil {
		// Without the list, the controller and the probes still find the nodes on a workload's own VLAN.
		_ = api.EachNode(ctx, "", func(node *corev1.Node) { c.facts.Nodes = append(c.facts.Nodes, node) })
	}
	c.askNodes(ctx, open, p)
	if err := c.askController(ctx, p); err != nil {
		c.failures = append(c.failures, "ask the controller: "+err.Error())
	}
	return ctx.Err()
}

// readObjects collects what the API server knows. It asks no daemon, so no frame is sent to a network.
func (c *auditCollector) readObjects(ctx context.Context, p *progress) error {
	if err := c.readPods(ctx, p); err != nil {
		return fmt.Errorf("read pods: %w", err)
	}
	c.facts.Now = time.Now()
	c.readDaemonPods(ctx)
	return nil
}

func (c *auditCollector) readPods(ctx context.Context, p *progress) error {
	read := 0
	isChosen := networkMatcher(ctx, c.from, c.network)
	return c.from.EachPod(ctx, c.namespace, "", func(pods []corev1.Pod) error {
		for _, pod := range pods {
			if !c.selects(&pod) {
				continue
			}
			for _, r := range auditrules.AuditedRecords(&pod) {
				if isChosen(r.NADKey) {
					c.facts.Records = append(c.facts.Records, r)
				}
			}
		}
		read += len(pods)
		p.set("read %d pods", read)
		return nil
	})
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

// askNodes asks each node of some attachments once. With sockets, it asks each of those once.
func (c *auditCollector) askNodes(ctx context.Context, records []assess.Record, p *progress) {
	podsOn := map[string][]string{}
	for _, r := range records {
		targets := []string{r.Pod.Spec.NodeName}
		if c.daemons.usesSockets() {
			targets = strings.Split(cmp.Or(c.daemons.nodeSocket, wire.SocketPath(c.daemons.pluginType)), ",")
		}
		for _, target := range targets {
			podsOn[target] = append(podsOn[target], r.Pod.Name)
		}
	}
	c.facts.Ports = map[string][]evidence.AuditedPort{}
	const asked = "asked %d of %d nodes"
	p.count(asked, 0, len(podsOn))
	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(auditedNodesAtOnce)
	for target, pods := range podsOn {
		all.Go(func() error {
			answer, err := c.askNode(ctx, target, pods)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case apierrors.IsForbidden(err):
				c.failures = append(c.failures, "a cluster administrator can have the addresses checked: "+cmp.Or(errors.Unwrap(err), err).Error())
			case err != nil:
				c.failures = append(c.failures, fmt.Sprintf("ask the daemon of node %s: %v", target, err))
			default:
				c.facts.Ports[answer.Name] = answer.Audit
			}
			p.count(asked, len(c.facts.Ports)+len(c.failures), len(podsOn))
			return nil
		})
	}
	_ = all.Wait() // The errors are in c.failures.
	slices.Sort(c.failures)
	c.failures = slices.Compact(c.failures)
}

// askNode asks about some pods. target is the name of a node, or a socket.
func (c *auditCollector) askNode(ctx context.Context, target string, pods []string) (*evidence.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, auditrules.AuditAnswerTime+askTimeout)
	defer cancel()
	q := evidence.AuditQuestion{Namespace: c.namespace}
	if len(pods) <= maxAuditItems {
		q.Pods = pods
	}
	d := c.daemons
	if d.usesSockets() {
		d.nodeSocket = target
	}
	answer, err := answered[evidence.Node](d.node(ctx, target, q.Question()))
	if err == nil && answer.Audit == nil {
		return nil, errTooOldForAudit
	}
	return answer, err
}

// askController has the requests reviewed. The controller of any zone knows the addresses and grants of all.
func (c *auditCollector) askController(ctx context.Context, p *progress) error {
	const checked = "checked %d of %d addresses with the controller"
	requests := c.facts.Requests()
	for part := range slices.Chunk(requests, maxAuditItems) {
		p.count(checked, len(c.facts.Reviews), len(requests))
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		answer, err := answered[evidence.Controller](c.daemons.controller(limited, c.workingZone(), evidence.AuditQuestion{Requests: part}.Question()))
		cancel()
		switch {
		case err != nil:
			return err
		case answer.Busy:
			return errors.New("it is busy; try again")
		case len(answer.Audit) != len(part):
			return errTooOldForAudit
		}
		c.facts.Reviews = append(c.facts.Reviews, answer.Audit...)
	}
	p.count(checked, len(requests), len(requests))
	return nil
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

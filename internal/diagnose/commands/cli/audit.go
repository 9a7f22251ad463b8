// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/cniserver/wire"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/nbrows"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/problem"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/unixsocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/daemondump"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/tracesocket"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// answerTimeout limits the answer to a question: a database may be unreachable, and the loop may
// have no session or be in a long transaction.
const answerTimeout = 2 * time.Second

// serveQuestions answers questions until ctx ends. If it can't listen on the socket, the
// controller works without.
func (c *Controller) serveQuestions(ctx context.Context) error {
	if c.cfg.Socket == "" {
		return nil
	}
	listener, err := unixsocket.ListenFor(c.cfg.Socket, c.cfg.Log)
	if err != nil {
		c.cfg.Log.Warn("can't listen on the controller's socket; ovn-dhcp-ipam trace gets no answers from it", "err", err)
		return nil
	}
	mux := http.NewServeMux()
	mux.Handle("POST "+tracesocket.Path, tracesocket.Handler(c.answer))
	mux.Handle(daemondump.Route, daemondump.Handler(c.dump))
	server := &http.Server{Handler: mux, ReadHeaderTimeout: answerTimeout, ErrorLog: slog.NewLogLogger(c.cfg.Log.Handler(), slog.LevelWarn)}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); ctx.Err() == nil {
		return fmt.Errorf("answer questions of ovn-dhcp-ipam trace: %w", err)
	}
	return ctx.Err()
}

// answer returns what is known about an attachment of a pod.
func (c *Controller) answer(ctx context.Context, q evidence.Question) evidence.Controller {
	if q.OnlyDependencies {
		return c.answerAboutItself(ctx, q)
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var northbound, southbound string
	var databases sync.WaitGroup
	reach := func(into *string, reach func(context.Context) error) {
		databases.Go(func() {
			if err := reach(ctx); err != nil {
				*into = err.Error()
			}
		})
	}
	if c.nb != nil {
		reach(&northbound, c.nb.Reach)
	}
	if c.sb != nil {
		reach(&southbound, c.sb.Reach)
	}
	var uplink *evidence.Uplink
	databases.Go(func() { uplink = c.uplink(ctx, q) })
	out := c.ask(ctx, q)
	databases.Wait()
	out.Uplink = withZones(uplink, out.Zones)
	out.NorthboundError, out.SouthboundError = northbound, southbound
	out.Dependencies = c.loop.dependencies.States()
	out.Unchecked = c.loop.dependencies.Unchecked()
	return out
}

// answerAboutItself returns the answer to a question that is about no attachment.
func (c *Controller) answerAboutItself(ctx context.Context, q evidence.Question) (out evidence.Controller) {
	if q.ForHealth {
		ctx, cancel := context.WithTimeout(ctx, answerTimeout)
		defer cancel()
		var northd sync.WaitGroup
		northd.Go(func() { c.loop.dependencies.Request(ctx, dependency.Northd) })
		out.ObjectProblems = c.ask(ctx, q).ObjectProblems
		northd.Wait()
	}
	out.Leads = true
	out.Dependencies = c.loop.dependencies.States()
	out.Unchecked = c.loop.dependencies.Unchecked()
	if err := c.loop.checkInStep(reportedLag); err != nil {
		out.Behind = err.Error()
	}
	return out
}

// ask has the loop answer between two rounds. It returns Busy if the loop doesn't answer until ctx ends.
func (c *Controller) ask(ctx context.Context, q evidence.Question) evidence.Controller {
	answer := make(chan evidence.Controller, 1)
	c.pending.call(func(db Database) {
		if !c.loop.inStep.Load() {
			answer <- evidence.Controller{Busy: true} // it doesn't know all objects yet
			return
		}
		answer <- c.loop.answer(db, q)
	})
	select {
	case out := <-answer:
		return out
	case <-ctx.Done():
		return evidence.Controller{Busy: true}
	}
}

func (l *loop) answer(db Database, q evidence.Question) evidence.Controller {
	if q.ForHealth {
		faults := slices.DeleteFunc(l.problems.OfKind(object.KindNAD), func(p problem.Problem) bool { return finding.RowOf(p.Reason).Impact == finding.Advice })
		return evidence.Controller{ObjectProblems: l.describeProblems(faults)}
	}
	if q.Audit != nil {
		return evidence.Controller{Audit: l.state.ReviewRequests(q.Audit.Requests)}
	}
	k := rowgroup.Port(q.NADKey, q.Namespace, q.Pod)
	out := evidence.Controller{Problems: map[string]string{}, Advisories: map[string]string{}, Policies: l.state.Policies(k)}
	out.PodUnseen = q.Network == nil && l.source.Pod(q.Namespace, q.Pod) == nil
	out.PluginType = l.state.PluginType()
	out.OtherWorkloads, out.SegmentUnused = l.state.OtherWorkloads(k)
	out.UndeclaredPorts = l.state.UndeclaredPorts(k)
	if q.Network == nil {
		out.ObjectProblems = l.objectProblems(k)
	}
	for _, p := range l.portProblems(k) {
		messages := out.Problems
		if p.Advisory {
			messages = out.Advisories
		}
		messages[p.Reason] = plaintext.Line(strings.TrimPrefix(messages[p.Reason]+"; "+p.Message, "; "))
	}
	delete(out.Advisories, podevent.NetworkSelectionIgnored) // it says nothing about the way to an address
	if !l.state.Serves(k.NAD()) || !l.state.Exists(rowgroup.Network(l.state.NetworkOf(k))) {
		out.NADProblems = l.problems.Messages(object.NAD(k.NAD()))
	}
	delete(out.NADProblems, podevent.UnknownNetworkConfigKey) // it refuses nothing
	delete(out.NADProblems, podevent.UnknownGatewayNode)      // nor does this; Uplink shows it
	delete(out.NADProblems, podevent.UnmappedGatewayNode)     // nor does this; UnmappedGateways shows it
	delete(out.NADProblems, podevent.WrongResourceName)       // nor does this; the NAD shows it
	if q.Overlay != nil {
		out.Zones, out.UnmappedGateways = l.state.DescribeGateways(q.Overlay.Network)
	}
	if q.Request != nil {
		out.RequestRefusal = l.state.ReviewRequest(k, q.Request)
		out.GrantedSubnets = l.state.GrantedSubnets(k)
		out.IsGranted = l.state.IsGranted(k, q.Request)
		out.Proposal = l.state.ProposeGrant(k, q.Request)
	}
	if q.Network != nil {
		out.Network = l.state.DescribeNetwork(q.Network.Name, k.NAD())
	}
	if err := l.zone.err(); err != nil {
		out.ZoneError = err.Error()
	}
	name := k.PortName()
	for _, p := range db.Rows(k.String(), nbdb.Rows{}).Ports {
		if p.Name != name {
			continue
		}
		disabled := p.Enabled != nil && !*p.Enabled || nbrows.IsOnStandby(p)
		port := &evidence.Port{Name: name, Addresses: nbrows.AddressesOf(p), PortSecurity: nbrows.PortSecurityOf(p), Disabled: disabled, Bound: l.bound(k)}
		port.Audited = nbrows.IsAudited(p)
		port.Standby = nbrows.IsOnStandby(p)
		if l.learning.sb != nil {
			b, _ := l.learning.sb.Binding(name)
			port.Chassis = b.Chassis
		}
		out.Port = port
	}
	return out
}

// maxObjectProblems limits the problems of policies, and those of grants, in one answer.
const maxObjectProblems = 10

// objectProblems returns the problems of the policies and grants that may be meant for a port.
func (l *loop) objectProblems(k rowgroup.Key) []evidence.ObjectProblem {
	pod := l.source.Pod(k.Namespace(), k.Pod())
	if pod == nil { // A pod whose ADD has failed may lack a grant.
		return l.describeProblems(l.state.GrantProblemsFor(k, nil))
	}
	return slices.Concat(l.describeProblems(l.policyProblems(k, pod.Labels)), l.describeProblems(l.state.GrantProblemsFor(k, pod.Labels)))
}

func (l *loop) policyProblems(k rowgroup.Key, podLabels map[string]string) (problems []problem.Problem) {
	for o, namesNetwork := range l.state.PoliciesMeantFor(k, podLabels) {
		for reason, message := range l.problems.Messages(o) {
			isAboutOtherNetwork := namesNetwork && reason == podevent.NetworkUnusable
			if !isAboutOtherNetwork {
				problems = append(problems, problem.New(o, reason, message))
			}
		}
	}
	return problems
}

func (l *loop) describeProblems(problems []problem.Problem) (described []evidence.ObjectProblem) {
	slices.SortStableFunc(problems, func(a, b problem.Problem) int {
		return cmp.Or(a.Object.Compare(b.Object), cmp.Compare(a.Reason, b.Reason))
	})
	for _, p := range problems[:min(len(problems), maxObjectProblems)] {
		described = append(described, l.state.DescribeProblem(p.Object, p.Reason, plaintext.Line(p.Message)))
	}
	return described
}

// uplink returns what the southbound database has about the uplink that a question names; nil if it names none.
func (c *Controller) uplink(ctx context.Context, q evidence.Question) *evidence.Uplink {
	if q.Overlay == nil || c.sb == nil {
		return nil
	}
	port := topology.OverlayOf(q.Overlay.Segment().Topology(), q.Overlay.Network).RouterToUplink()
	gateways, err := c.sb.Gateways(ctx, port)
	if err != nil {
		return &evidence.Uplink{Error: err.Error()}
	}
	mac, err := c.sb.Neighbor(ctx, port, q.Overlay.Hop)
	if err != nil {
		return &evidence.Uplink{Error: err.Error()}
	}
	return &evidence.Uplink{HopMAC: mac, Gateways: gatewayNodes(gateways)}
}

// gatewayNodes returns the nodes of gateway chassis, in their order. A node that was reinstalled has two chassis until
// somebody deletes the previous one. Its active chassis stands for it, or else its first.
func gatewayNodes(gateways []sbdb.Gateway) []evidence.GatewayNode {
	var nodes []evidence.GatewayNode
	for _, g := range gateways {
		node := evidence.GatewayNode{Name: cmp.Or(g.Hostname, g.Chassis), Active: g.Active, PhysicalNetworks: g.PhysicalNetworks}
		i := slices.IndexFunc(nodes, func(other evidence.GatewayNode) bool { return other.Name == node.Name })
		if i < 0 {
			nodes = append(nodes, node)
		} else if node.Active {
			nodes[i] = node
		}
	}
	return nodes
}

// withZones adds the gateway nodes of other zones, which the southbound database doesn't list. Both arguments may be nil.
func withZones(uplink *evidence.Uplink, zones *evidence.Zones) *evidence.Uplink {
	if uplink == nil || zones == nil {
		return uplink
	}
	merged := *uplink
	merged.Gateways = slices.Clone(zones.Gateways)
	for i, g := range merged.Gateways {
		switch {
		case !g.Active:
		case g.Name != zones.Own:
			merged.RouterNode = g.Name
		case len(uplink.Gateways) == 0:
			merged.Gateways[i].Active = false
		default:
			merged.Gateways[i] = uplink.Gateways[0]
		}
	}
	return &merged
}

const (
	// groupsPerRound keeps a dump from delaying the loop's own work.
	groupsPerRound = 100
	// roundTimeout is how long a dump waits for the loop's next round.
	roundTimeout = 30 * time.Second
)

var errNoRound = errors.New("the controller is busy, or has no connection to the northbound database")

// dump writes the product's northbound rows as the database has them, for a bug report.
func (c *Controller) dump(ctx context.Context, w io.Writer) error {
	keys, err := betweenRounds(ctx, c, Database.Keys)
	if err != nil {
		return err
	}
	slices.Sort(keys)
	for some := range slices.Chunk(keys, groupsPerRound) {
		text, err := betweenRounds(ctx, c, func(db Database) string { return textOfGroups(db, some) })
		if err != nil {
			return err
		}
		if _, err := io.WriteString(w, text); err != nil {
			return err
		}
	}
	return nil
}

func textOfGroups(db Database, keys []string) string {
	var text strings.Builder
	for _, key := range keys {
		text.WriteString(db.Rows(key, nbdb.Rows{}).String())
	}
	return text.String()
}

// betweenRounds has the loop read from the database, whose rows no other goroutine may touch.
func betweenRounds[T any](ctx context.Context, c *Controller, read func(Database) T) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, roundTimeout, errNoRound)
	defer cancel()
	result := make(chan T, 1)
	c.pending.call(func(db Database) { result <- read(db) })
	select {
	case value := <-result:
		return value, nil
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/plaintext"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// This file turns the obstacles of package kuberules into findings.

// These say what a workload risks without a daemon, or without its node.
const (
	withoutNodeDaemon = "leases may not be renewed"
	withoutController = "ports and policies may be out of date"
	withoutNode       = "its workloads are down or in an unknown state"
)

// withoutOptionalDaemon says the same for each of the other daemons.
var withoutOptionalDaemon = map[string]string{
	"ovn-dhcp-ipam-services": "the EndpointSlices of Services on DHCP networks may be out of date",
	"ovn-dhcp-ipam-crd":      "the CRD of NetworkGrant may be missing or out of date",
	"ovn-dhcp-ipam-dhcp":     "the CNI plugin dhcp may neither get nor renew leases",
}

// because returns the result with the cause and the remedy of an obstacle.
func (r Result) because(o *kuberules.Obstacle) Result {
	r.Causes = []finding.Cause{o.Cause}
	r.Remedies = []finding.Remedy{{Text: o.Remedy, Cause: o.Cause.Name}}
	return r
}

// unreadyNodeProblem returns the problem of a Node that is not ready, unless its daemon has a fault of its own. ofDaemon may be nil.
func (d *Daemons) unreadyNodeProblem(node string, ofDaemon *daemonProblem) *daemonProblem {
	o := d.Kubernetes.OfNode(node)
	if o == nil {
		return nil
	}
	down := failed(podevent.NodeNotReady, "%s, so %s", o.Observed, withoutNode).because(o).withImpact(finding.Outage)
	switch {
	case d.Kubernetes.IsUnreachable(node):
		return &daemonProblem{Finding: down.Finding}
	case ofDaemon == nil:
		r := failed(podevent.NodeNotReady, "%s, so Kubernetes may evict its workloads", o.Observed).because(o).withImpact(finding.AtRisk)
		return &daemonProblem{Finding: r.Finding, hasAnswered: true}
	case ofDaemon.Dependency != "", len(ofDaemon.Causes) > 0 && ofDaemon.Causes[0] != o.Cause:
		return nil
	}
	return &daemonProblem{Finding: down.Finding}
}

// IsNodeDown reports whether a finding says that the workloads of a node are down, or that nothing is known about them.
func IsNodeDown(f finding.Finding) bool {
	return f.Reason == podevent.NodeNotReady && f.Impact == finding.Outage && f.Subject.Kind != finding.Workload
}

// IsExplained reports whether Kubernetes says why a node has no working daemon. d may be nil.
func (d *Daemons) IsExplained(node string) bool {
	return d != nil && explained(d.nodeProblem(node)) != nil
}

// explained returns the result for a problem whose cause Kubernetes has named, or else nil. p may be nil.
func explained(p *daemonProblem) *Result {
	if p == nil || !kuberules.Explains(p.Finding) {
		return nil
	}
	return &Result{Verdict: Failed, Finding: p.Finding}
}

// nodeObstacle returns the result for a node daemon that Kubernetes doesn't run, or else nil.
func (a *attachment) nodeObstacle() *Result {
	if a.daemons == nil || a.node == "" {
		return nil
	}
	o := a.daemons.Kubernetes.Of(podevent.NodeComponent, a.node)
	lacksContainer := o != nil && o.StopsContainer()
	if a.daemonAnswer() != nil && !lacksContainer { // The answer is newer, unless a sidecar is missing.
		return nil
	}
	return explained(a.daemons.nodeProblem(a.node))
}

// lacksDaemonPod reports whether the node is known to have no ready pod of the node daemon.
func (a *attachment) lacksDaemonPod() bool {
	isKnown := a.daemons != nil && (len(a.daemons.Nodes) > 0 || a.daemons.Kubernetes != nil)
	return isKnown && a.node != "" && !a.daemons.MayServe(a.node)
}

// controllerObstacle is nodeObstacle for the controller. That of a zone is not blamed for its node.
func (a *attachment) controllerObstacle() *Result {
	if a.daemons == nil || a.Controller != nil {
		return nil
	}
	r := explained(a.daemons.controllerProblem(a.node))
	if r != nil && a.daemons.HasZones && a.daemons.Kubernetes.IsUnreachable(a.node) {
		return new(unknown("not asked, because its Node is not ready"))
	}
	return r
}

// schedulingObstacle returns the result for a pod that no node offers its network because no node daemon runs, or else nil.
func (a *attachment) schedulingObstacle() *Result {
	if a.daemons == nil || a.Placement == nil {
		return nil
	}
	var first *kuberules.Obstacle
	for _, node := range a.Placement.Nodes {
		if a.daemons.MayServe(node.Name) {
			return nil
		}
		first = cmp.Or(first, a.daemons.Kubernetes.Of(podevent.NodeComponent, node.Name))
	}
	if first == nil {
		return nil
	}
	r := failed(podevent.NodeDaemonNotReady, "no node has a working node daemon, so none can take the pod").because(first).withImpact(finding.Outage)
	r.Subject.Kind = finding.Workload
	return &r
}

// SharedFault is one finding for all the daemons' pods that have the same obstacle.
type SharedFault struct {
	finding.Finding
	// HasConsequences says that it stands for some of the findings that SharedFaults was given.
	HasConsequences bool
	// IsTentative says that it has none, and that the pods may just be starting.
	IsTentative bool
}

// SharedFaults returns a finding for each fault in a report, which may be nil, and those findings that follow from none of them.
func SharedFaults(report *kuberules.Report, findings []finding.Finding) (faults []SharedFault, others []finding.Finding) {
	if report == nil {
		return nil, findings
	}
	indexes := map[finding.Cause]int{}
	for i, obstacles := range report.Faults {
		for _, o := range obstacles {
			indexes[o.Cause] = i
		}
	}
	consequences := make([][]finding.Finding, len(report.Faults))
	for _, f := range findings {
		if !kuberules.Explains(f) {
			others = append(others, f)
			continue
		}
		i, isShared := indexes[f.Causes[0]]
		if !isShared {
			others = append(others, f)
			continue
		}
		consequences[i] = append(consequences[i], f)
	}
	for i, obstacles := range report.Faults {
		faults = append(faults, sharedFault(obstacles, consequences[i]))
	}
	return faults, others
}

// daemonOrder has the daemons that workloads depend on most first, each with the reason for its findings.
var daemonOrder = []struct{ app, reason string }{
	{podevent.NodeComponent, podevent.NodeDaemonNotReady},
	{podevent.ControllerComponent, podevent.ControllerNotReady},
}

// exampleAmong returns the obstacle that stands for the others, and the reason of their finding.
func exampleAmong(obstacles []kuberules.Obstacle) (*kuberules.Obstacle, string) {
	if obstacles[0].UnreadyNode != "" {
		return &obstacles[0], podevent.NodeNotReady
	}
	for _, daemon := range daemonOrder {
		if i := slices.IndexFunc(obstacles, func(o kuberules.Obstacle) bool { return o.App == daemon.app }); i >= 0 {
			return &obstacles[i], daemon.reason
		}
	}
	return &obstacles[0], podevent.DaemonNotReady
}

func sharedFault(obstacles []kuberules.Obstacle, consequences []finding.Finding) SharedFault {
	example, reason := exampleAmong(obstacles)
	observed := example.Observed
	subject := finding.Subject{Kind: finding.Daemon, Name: example.App}
	switch node := cmp.Or(example.UnreadyNode, example.Node); {
	case example.UnreadyNode == "" && len(obstacles) > 1:
		observed = fmt.Sprintf("%d pods are not ready, such as %s", len(obstacles), example.Pod)
	case node != "":
		subject = finding.Subject{Kind: finding.Node, Name: node, Node: node}
	}
	if harm, isKnown := withoutOptionalDaemon[example.App]; isKnown && reason == podevent.DaemonNotReady {
		observed += ", so " + harm
	}
	r := failed(reason, "%s%s", observed, harmOf(consequences)).because(example).withImpact(finding.AtRisk)
	r.Subject = subject
	if slices.ContainsFunc(consequences, func(f finding.Finding) bool { return f.Impact == finding.Outage }) {
		r.Impact = finding.Outage
	}
	isCertain := slices.ContainsFunc(obstacles, func(o kuberules.Obstacle) bool { return !o.IsTentative })
	return SharedFault{Finding: r.Finding, HasConsequences: len(consequences) > 0, IsTentative: len(consequences) == 0 && !isCertain}
}

// harmOf returns a last clause that sums up the findings about nodes, or "" if there are none.
func harmOf(consequences []finding.Finding) string {
	const maxNamed = 3
	unserved := sets.New[string]()
	for _, f := range consequences {
		if f.Reason == podevent.NodeDaemonNotReady && f.Subject.Node != "" {
			unserved.Insert(f.Subject.Node)
		}
	}
	var harms []string
	if slices.ContainsFunc(consequences, IsNodeDown) {
		harms = append(harms, withoutNode)
	}
	if len(unserved) > 0 {
		harms = append(harms, fmt.Sprintf("%s on %s", withoutNodeDaemon, plaintext.FirstFew(sets.List(unserved), maxNamed)))
	}
	if hasReason(consequences, podevent.ControllerNotReady) {
		harms = append(harms, withoutController)
	}
	if len(harms) == 0 {
		return ""
	}
	return ", so " + strings.Join(harms, "; ")
}

// ComesFirst reports whether a finding is a fault of a node or of a daemon's pod from which faults anywhere else can follow.
func ComesFirst(f finding.Finding) bool {
	return kuberules.Explains(f) && f.Reason != podevent.DaemonNotReady
}

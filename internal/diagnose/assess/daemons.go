// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/observer"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// Daemons is the state of the daemons' pods.
type Daemons struct {
	// Nodes and Controllers have the pods by the node that they serve, "" for all nodes.
	Nodes, Controllers map[string][]DaemonPod
	// Optional has the pods of the other daemons that run, but are not ready.
	Optional []OptionalPod
	// Answers has what the daemons that were asked have said, by DaemonPod.Name.
	Answers map[string]DaemonAnswer
	// IsDeployed says that the controller has a Deployment, though it has no pod.
	IsDeployed bool
	// HasZones says that each node is a zone, which needs a controller of its own.
	HasZones bool
	// Kubernetes says why pods don't run. It may be nil. Unread names the objects that it lacks, and why, or is "".
	Kubernetes *kuberules.Report
	Unread     string
}

// DaemonPod is a pod of one of the daemons.
type DaemonPod struct {
	Name    string // with its namespace
	IsReady bool
	// IsFailing says that the process runs, but fails its readiness probe.
	IsFailing bool
	// IsStarting says that it is within an ordinary start, or is making room for its successor.
	IsStarting bool
	// Owner names the object that has created it. The old and new pods of a Deployment's rollout have different ones.
	Owner string
	// DisabledObservers are those that its arguments turn off.
	DisabledObservers observer.Set
}

// DaemonAnswer is the result of asking a daemon for its dependencies.
type DaemonAnswer struct {
	Dependencies dependency.States
	Unchecked    []dependency.Unchecked
	// These three are as in evidence.Controller.
	Leads, IsStandby bool
	Behind           string
	// NADProblems are those that a leader has found. Only health asks for them.
	NADProblems []evidence.ObjectProblem
	Err         error
	// IsSilent says that Err is the daemon's failure to answer, and not the command's failure to ask.
	IsSilent bool
}

// daemonProblem says why a daemon doesn't serve a node. Its finding lacks the subject, and the impact unless that is the same
// for every workload.
type daemonProblem struct {
	finding.Finding
	isOfController bool
	// hasAnswered says that the daemon's dependencies are known.
	hasAnswered bool
	failed      dependency.States
}

// MayServe reports whether a node's daemon works, or nothing is known about that. d may be nil.
func (d *Daemons) MayServe(node string) bool {
	return d == nil || d.nodeProblem(node) == nil
}

// MayHaveStaleEntries reports whether a node's daemon is known to be down or stuck, or to be cut off from the API. d may be nil.
func (d *Daemons) MayHaveStaleEntries(node string) bool {
	if d == nil {
		return false
	}
	p := d.nodeProblem(node)
	return p != nil && p.isStale()
}

// MayControl is MayServe for the controller of a node or zone.
func (d *Daemons) MayControl(node string) bool {
	return d == nil || d.controllerProblem(node) == nil
}

// ZoneProblem says what is wrong with the controller of a node's own zone. It returns "" if nothing is, or without zones.
func (d *Daemons) ZoneProblem(node string) string {
	if p := d.controllerProblem(node); d.HasZones && p != nil {
		return p.Message()
	}
	return ""
}

// Risks returns a finding for each daemon that doesn't serve a node.
func (d *Daemons) Risks(node string) (risks []finding.Finding) {
	for _, p := range d.problems(node) {
		p.Subject = finding.Subject{Kind: finding.Node, Name: node, Node: node}
		p.Impact = cmp.Or(p.Impact, finding.AtRisk)
		risks = append(risks, p.Finding)
	}
	return risks
}

// HasEmbeddedController reports whether the installation has no controller of its own.
func (d *Daemons) HasEmbeddedController() bool {
	return len(d.Controllers) == 0 && !d.IsDeployed && !d.HasZones
}

func (d *Daemons) problems(node string) (problems []daemonProblem) {
	if d == nil || node == "" {
		return nil
	}
	ofNode := d.nodeProblem(node)
	if ofNode != nil {
		problems = append(problems, *ofNode)
	}
	isZoneDown := d.HasZones && ofNode != nil && IsNodeDown(ofNode.Finding)
	if p := d.controllerProblem(node); p != nil && !isZoneDown {
		problems = append(problems, *p)
	}
	return problems
}

// problemsBehind is problems for an attachment with some recorded findings. A daemon's error that is too new to count does count if
// the attachment shows its harm: OVN has left the port waiting, or the node daemon can't read the pod for its ADD.
func (d *Daemons) problemsBehind(node string, recorded []finding.Finding) []daemonProblem {
	problems := d.problems(node)
	if d == nil || node == "" {
		return problems
	}
	addNewError := func(pods []DaemonPod, reason string, names ...dependency.Name) {
		isOfController := reason == podevent.ControllerNotReady
		if slices.ContainsFunc(problems, func(p daemonProblem) bool { return p.isOfController == isOfController }) {
			return
		}
		for _, pod := range pods {
			if failed := d.Answers[pod.Name].Dependencies.InError().Only(names...); len(failed) > 0 {
				problems = append(problems, daemonProblem{ofDependencies(reason, "pod "+pod.Name, failed), isOfController, true, failed})
				return
			}
		}
	}
	if hasReason(recorded, podevent.FailedCreatePodSandBox) {
		addNewError(d.Nodes[node], podevent.NodeDaemonNotReady, dependency.APIRead)
	}
	if hasReason(recorded, podevent.PortOutOfDate) {
		addNewError(d.controllersOf(node), podevent.ControllerNotReady, dependency.Southbound, dependency.Northd)
	}
	return problems
}

// controllersOf returns the pods of a node's own zone, or else those that serve all nodes.
func (d *Daemons) controllersOf(node string) []DaemonPod {
	if pods, ownZone := d.Controllers[node]; ownZone {
		return pods
	}
	return d.Controllers[""]
}

// WithSharedSubjects returns findings in which a fault of a controller that serves all nodes is about that daemon, and not about
// each node. SharedFaults does the same for the faults that Kubernetes explains. d may be nil.
func (d *Daemons) WithSharedSubjects(findings []finding.Finding) []finding.Finding {
	if d == nil || d.HasZones {
		return findings
	}
	findings = slices.Clone(findings)
	for i, f := range findings {
		if f.Subject.Kind == finding.Node && slices.Contains(controllerReasons, f.Reason) && !kuberules.Explains(f) {
			findings[i].Subject = finding.Subject{Kind: finding.Daemon, Name: podevent.ControllerComponent}
		}
	}
	return findings
}

// controllerReasons are those of the faults of the controller and its dependencies.
var controllerReasons = []string{podevent.ControllerNotReady, podevent.NorthboundUnavailable, podevent.SouthboundUnavailable, podevent.NorthdUnavailable}

func (d *Daemons) nodeProblem(node string) *daemonProblem {
	obstacle := d.Kubernetes.Of(podevent.NodeComponent, node)
	p := d.problemOf(d.Nodes[node], obstacle, podevent.NodeDaemonNotReady, podevent.NodeComponent, node, withoutNodeDaemon)
	if p != nil && d.isStarting(d.Nodes[node], obstacle, d.Kubernetes.AwaitsPod(podevent.NodeComponent, node)) {
		p.Impact = finding.Advice
	}
	return cmp.Or(d.unreadyNodeProblem(node, p), p)
}

func (d *Daemons) controllerProblem(node string) *daemonProblem {
	if d.HasEmbeddedController() {
		return nil
	}
	pods := d.controllersOf(node)
	if leader, ok := d.leaderAmong(pods); ok && leader.Behind == "" && len(leader.Dependencies.Failing()) == 0 {
		return nil
	}
	obstacle := d.Kubernetes.Of(podevent.ControllerComponent, node)
	if _, ownZone := d.Controllers[node]; !ownZone {
		obstacle = cmp.Or(obstacle, d.Kubernetes.Of(podevent.ControllerComponent, ""))
	}
	p := d.problemOf(d.withoutBystanders(pods), obstacle, podevent.ControllerNotReady, podevent.ControllerComponent, node, withoutController)
	isAwaited := d.Kubernetes.AwaitsPod(podevent.ControllerComponent, node) || d.Kubernetes.AwaitsPod(podevent.ControllerComponent, "")
	if p != nil && d.isStarting(pods, obstacle, isAwaited) {
		p.Impact = finding.Advice
	}
	if p != nil && d.HasZones {
		p.Observations[0].Text = fmt.Sprintf("zone %s has no working controller: %s", node, p.Observations[0].Text)
	}
	return p
}

// problemOf returns nil if a daemon's pods serve a node. An answer counts more than a pod's status, which the kubelet may be
// unable to write. But a dependency can fail because a sidecar doesn't run. obstacle may be nil.
func (d *Daemons) problemOf(pods []DaemonPod, obstacle *kuberules.Obstacle, reason, app, node, risk string) *daemonProblem {
	isOfController := app == podevent.ControllerComponent
	for _, pod := range pods {
		answer := d.Answers[pod.Name]
		lacksContainer := obstacle != nil && obstacle.Pod == pod.Name && obstacle.StopsContainer()
		if failed := append(answer.Dependencies.Failing(), dependenciesAfter(answer.Err)...); len(failed) > 0 && !lacksContainer {
			return &daemonProblem{ofDependencies(reason, "pod "+pod.Name, failed), isOfController, true, failed}
		}
	}
	var r Result
	var answer DaemonAnswer
	remedy := "if the pod is just starting, wait; otherwise read its log and its Events"
	switch i := slices.IndexFunc(pods, func(p DaemonPod) bool { return p.IsFailing }); {
	case len(pods) == 0 && isOfController:
		r = failed(reason, "no pod of %s serves %s, so %s", app, d.nodeOrAll(node), risk)
		remedy = "check the replicas, the nodeSelector and the Events of the controller's Deployment or DaemonSet"
	case len(pods) == 0:
		r = failed(reason, "no pod of %s serves node %s, so %s, and no new workload can start there", app, node, risk)
		remedy = "check the nodeSelector, the tolerations and the Events of the node daemon's DaemonSet"
	case i >= 0: // A standby is ready even if the leader has no database.
		r = failed(reason, "pod %s is running but not ready, so %s", pods[i].Name, risk)
		answer = d.Answers[pods[i].Name]
		if obstacle != nil && obstacle.Pod != pods[i].Name {
			obstacle = nil
		}
	case slices.ContainsFunc(pods, func(p DaemonPod) bool { return p.IsReady }):
		return nil
	case obstacle != nil && obstacle.Pod != "":
		r = failed(reason, "pod %s is not ready, so %s", obstacle.Pod, risk)
	default:
		r = failed(reason, "pod %s is not ready, so %s", pods[0].Name, risk)
	}
	p := &daemonProblem{isOfController: isOfController, hasAnswered: answer.Dependencies != nil}
	if obstacle != nil {
		p.Finding = r.because(obstacle).Finding
		return p
	}
	if answer.Err != nil {
		r = r.alsoSeen("it could not be asked why: %v", answer.Err)
	}
	if d.Unread != "" {
		r = r.alsoSeen("the cause may be in what could not be read: %s", d.Unread)
	}
	p.Finding = r.advise(remedy).Finding
	return p
}

func (d *Daemons) nodeOrAll(node string) string {
	if node == "" || !d.HasZones {
		return "the cluster"
	}
	return "node " + node
}

// isNodeReport reports whether a fault is something that the node daemon must keep observing.
func isNodeReport(f finding.Finding) bool {
	row := finding.RowOf(f.Reason)
	isObserved := row.Rechecked == finding.ByNode || row.Has(finding.Measured) || row.Place == finding.PlaceLease
	return IsFault(f) && isObserved && row.Place != finding.PlaceCall && row.Place != finding.PlaceDaemon
}

// isStale reports whether what the daemon last wrote may be out of date.
func (p daemonProblem) isStale() bool {
	return !p.hasAnswered || len(p.failed.Only(dependency.APIRead, dependency.Node, dependency.APIWrite)) > 0
}

// obscures reports whether a recorded finding may be out of date, or a mere consequence of the problem.
func (p daemonProblem) obscures(f finding.Finding) bool {
	return IsFault(f) && f.IsEvidenceOf(p.Finding) || !p.isOfController && p.isStale() && isNodeReport(f)
}

// showsOutage reports whether the problem takes the place of an outage that is known to last. A stale daemon's report may be
// out of date, but a lost lease can't return without the node daemon, nor a port be updated without the controller.
func (p daemonProblem) showsOutage(f finding.Finding) bool {
	isCurrent := !p.isStale() || f.Reason == podevent.DHCPLeaseLost || p.isOfController && f.Reason == podevent.PortOutOfDate
	return f.Impact == finding.Outage && isCurrent && p.obscures(f)
}

// Trusted returns those recorded findings of an attachment that can be believed, given its node's daemons. d may be nil.
func (d *Daemons) Trusted(node string, recorded []finding.Finding) []finding.Finding {
	for _, p := range d.problemsBehind(node, recorded) {
		recorded = slices.DeleteFunc(slices.Clone(recorded), p.obscures)
	}
	return recorded
}

// enforcementNeeds are the dependencies without which a controller's changes don't reach the ports.
var enforcementNeeds = []dependency.Name{dependency.APIRead, dependency.Node, dependency.Northbound, dependency.Southbound, dependency.Northd, dependency.Chassis}

// faultsDelayingPolicies returns the failing dependencies that keep a change of policies or labels from reaching a node's ports.
func faultsDelayingPolicies(node, controller dependency.States) dependency.States {
	return slices.Concat(
		controller.Only(enforcementNeeds...),
		node.Only(dependency.OVSDatabase, dependency.VSwitchd, dependency.OVNController, dependency.Chassis),
	).Failing()
}

// EnforcementDoubt says why port security and policies may not be in force on a node as they are written, or returns "". d may be nil.
func (d *Daemons) EnforcementDoubt(node string) string {
	for _, p := range d.problems(node) {
		if p.isOfController || d.HasZones && IsNodeDown(p.Finding) || len(faultsDelayingPolicies(p.failed, nil)) > 0 {
			return p.Message()
		}
	}
	return d.ControllerDoubt(node)
}

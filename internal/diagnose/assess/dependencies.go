// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess/kuberules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// ErrNoNode says that a daemon can't be asked because its Node is deleted.
var ErrNoNode = errors.New("the Node object does not exist")

// WaitingError says that a daemon doesn't answer because it is waiting for some of its dependencies.
type WaitingError struct {
	Err error
	For dependency.States
}

func (e WaitingError) Error() string { return e.Err.Error() }

func (e WaitingError) Unwrap() error { return e.Err }

// A dependencyRule says how the commands show the failure of a dependency.
type dependencyRule struct {
	name dependency.Name
	// place is that in a trace. Without one, the daemon's own applies.
	place  string
	remedy string
}

// dependencyRules has causes before their consequences, also across the two daemons.
var dependencyRules = []dependencyRule{
	{dependency.APIRead, "", "restore the daemon's access to the Kubernetes API, and if that is forbidden, apply the manifests again; for a proxy, preflight prints the chart value to set"},
	{dependency.Node, "", "if the Node was deleted, restart its kubelet to register it again; otherwise correct the daemon's --node-name or --zone"},
	{dependency.APIWrite, "", "correct what keeps the Kubernetes API from accepting the write"},
	{dependency.Northbound, finding.PlaceNorthbound, "check the database's ovsdb-server, and the controller's --nb"},
	{dependency.Southbound, finding.PlaceSouthbound, "check the database's ovsdb-server, and the controller's --sb"},
	{dependency.Northd, "", "check ovn-northd and its log"},
	{dependency.OVSDatabase, finding.PlaceVSwitch, "check the node's ovsdb-server and its log"},
	{dependency.VSwitchd, finding.PlaceVSwitch, "check the node's ovs-vswitchd and its log"},
	{dependency.OVNController, "", "check the node's ovn-controller and its log, and that the node reaches the database in external_ids:ovn-remote of Open vSwitch"},
	{dependency.Chassis, "", "check the node's external_ids in Open vSwitch, and ovn-controller's log"},
	{dependency.StateDirectory, "", "make the daemon's --state-dir writable, or free space on its disk"},
	{dependency.AnnotationKey, "", "get the controller running, which records the key"},
}

// ruleOf returns the rule of a dependency, and its position. One that this version doesn't know comes last.
func ruleOf(name dependency.Name) (dependencyRule, int) {
	if i := slices.IndexFunc(dependencyRules, func(r dependencyRule) bool { return r.name == name }); i >= 0 {
		return dependencyRules[i], i
	}
	return dependencyRule{name: name, remedy: "see the daemon's log"}, len(dependencyRules)
}

// SortFindings puts daemons that don't run and failed dependencies first, since they can cause faults on other nodes too, and then
// the worst findings. Among those, a cause comes before its consequences. All commands list findings in this order.
func SortFindings(findings []finding.Finding) {
	rank := func(f finding.Finding) int {
		switch {
		case ComesFirst(f):
			return -1
		case f.Dependency == "":
			return len(dependencyRules) + 1
		case ComesLast(f):
			return len(dependencyRules) + 2
		}
		_, position := ruleOf(dependency.Name(f.Dependency))
		return position
	}
	if len(findings) < 2 {
		return
	}
	finding.SortByImpact(findings)
	finding.PutCausesFirst(findings)
	slices.SortStableFunc(findings, func(a, b finding.Finding) int { return cmp.Compare(rank(a), rank(b)) })
}

// ofDependencies returns the finding of a daemon with one or more failed dependencies. It lacks its subject and impact.
func ofDependencies(reason, daemon string, failed dependency.States) finding.Finding {
	rule, _ := ruleOf(failed[0].Name)
	f := finding.Finding{Reason: cmp.Or(rule.name.Reason(), reason), Dependency: string(rule.name), Remedies: []finding.Remedy{{Text: rule.remedy}}}
	for _, s := range failed {
		text := fmt.Sprintf("%s %s: %s", daemon, s.Name.Problem(), s.LastError)
		f.Observations = append(f.Observations, finding.Observation{Text: text, Since: s.Since, Time: s.LastErrorTime})
		daemon = "it also"
	}
	return f
}

// OptionalPod is a pod of a daemon that no workload needs to get its address, such as the one for Services.
type OptionalPod struct {
	App string
	DaemonPod
}

// OptionalRisks returns a finding for each of the Optional pods, and each standby, that has said what it is waiting for.
func (d *Daemons) OptionalRisks() (risks []finding.Finding) {
	for _, pod := range d.Optional {
		failed := d.Answers[pod.Name].Dependencies.Failing()
		if len(failed) == 0 || d.isPodStarting(pod.DaemonPod) {
			continue
		}
		f := ofDependencies(podevent.DaemonNotReady, "pod "+pod.Name, failed)
		f.Subject = finding.Subject{Kind: finding.Daemon, Name: pod.App}
		f.Impact = finding.AtRisk
		if harm, isKnown := withoutOptionalDaemon[pod.App]; isKnown {
			f.Observations = append(f.Observations, finding.Observation{Text: "until it is ready, " + harm})
		}
		risks = append(risks, f)
	}
	return append(risks, d.standbyRisks()...)
}

// ComesLast reports whether a finding is about a daemon that only waits for the controller, whose own fault is the cause.
func ComesLast(f finding.Finding) bool { return f.Dependency == string(dependency.AnnotationKey) }

// dependenciesAfter returns what the error of a question shows about a daemon's dependencies.
func dependenciesAfter(err error) dependency.States {
	if waiting, ok := errors.AsType[WaitingError](err); ok {
		return waiting.For
	}
	if !errors.Is(err, ErrNoNode) {
		return nil
	}
	return dependency.States{{Name: dependency.Node, Failing: true, LastError: err.Error()}}
}

// DescribeDependencies lists a daemon's dependencies, with the present error of each.
func DescribeDependencies(all dependency.States) (texts []string) {
	for _, s := range all {
		switch {
		case s.Failing:
			texts = append(texts, fmt.Sprintf("%s failed (%s)", s.Name, s.LastError))
		case s.Since.IsZero():
			texts = append(texts, fmt.Sprintf("%s ok", s.Name))
		default:
			texts = append(texts, fmt.Sprintf("%s has a new error, which may pass (%s)", s.Name, s.LastError))
		}
	}
	return texts
}

// answering returns the result for a daemon that answers.
func answering(all dependency.States) Result {
	return ok("answers%s", clause(strings.Join(DescribeDependencies(all), ", ")))
}

// tracedDaemon is one of the two daemons in a trace.
type tracedDaemon struct {
	place, reason string
	dependencies  dependency.States
}

func nodeDaemonWith(all dependency.States) tracedDaemon {
	return tracedDaemon{finding.PlaceDaemon, podevent.NodeDaemonNotReady, all}
}

func (a *attachment) nodeDaemon() tracedDaemon {
	if answer := a.daemonAnswer(); answer != nil && answer.Name == a.node {
		return nodeDaemonWith(answer.Dependencies)
	}
	return nodeDaemonWith(dependenciesAfter(a.NodeError))
}

func (a *attachment) controller() tracedDaemon {
	d := tracedDaemon{finding.PlaceController, podevent.ControllerNotReady, dependenciesAfter(a.ControllerError)}
	if a.Controller != nil {
		d.dependencies = a.Controller.Dependencies
	}
	return d
}

// failure returns the result for one or more failed dependencies.
func (d tracedDaemon) failure(failed dependency.States) Result {
	rule, _ := ruleOf(failed[0].Name)
	f := ofDependencies(d.reason, "the "+d.place, failed)
	return Result{Place: cmp.Or(rule.place, d.place), Verdict: Failed, Finding: f}
}

// suspects returns the failing dependencies. An error that is too new for that counts if it can explain a finding.
func (d tracedDaemon) suspects(results Results) dependency.States {
	return slices.DeleteFunc(slices.Clone(d.dependencies), func(s dependency.State) bool {
		mayFollow := func(r Result) bool { return r.isEvidenceOf(d.failure(dependency.States{s})) }
		return !s.Failing && (s.Since.IsZero() || !slices.ContainsFunc(results, mayFollow))
	})
}

// mayCause reports whether a fault with some reason can follow from one of the daemon's failing dependencies.
func (d tracedDaemon) mayCause(reason string) bool {
	failed := d.dependencies.Failing()
	return len(failed) > 0 && finding.Finding{Reason: reason}.IsEvidenceOf(d.failure(failed).Finding)
}

func (r Result) isEvidenceOf(failure Result) bool {
	needsDaemons := r.Place != finding.PlacePod && !r.isAboutObject()
	return r.isFinding() && r.Dependency == "" && needsDaemons && r.IsEvidenceOf(failure.Finding)
}

// attributeToDaemons returns a trace in which the daemons' own faults take the place of their consequences.
func (a *attachment) attributeToDaemons(results Results) Results {
	checked := slices.Clone(results)
	for _, d := range []tracedDaemon{a.nodeDaemon(), a.controller()} {
		failed := d.suspects(checked)
		if own := results.at(d.place); own.Verdict == OK && len(d.dependencies.InError()) > len(failed) {
			own.Verdict = Unknown // The line shows an error that may yet pass.
		}
		if len(failed) == 0 {
			continue
		}
		failure := a.complete(Results{d.failure(failed)})[0]
		own := results.at(failure.Place)
		*own = own.explainedBy(failure)
		results.attributeTo(own)
	}
	results.attributeTo(results.at(finding.PlaceVSwitch)) // The trace may be the first to notice a stall.
	if a.daemonAnswer() == nil && results.at(finding.PlaceDaemon).hasFailed() {
		results.withoutNodeReports(a.hasGuest())
	}
	if failed := faultsDelayingPolicies(a.nodeDaemon().dependencies, a.controller().dependencies); len(failed) > 0 {
		results.at(placePolicies).setUnknown("they may not be in force while " + string(failed[0].Name) + " fails")
		if security := results.at(finding.PlaceSecurity); security.Verdict == OK {
			security.setUnknown("the port's row is right, but may not be in force while " + string(failed[0].Name) + " fails")
		}
	}
	return results
}

// at returns the result at a place that every trace of a pod has.
func (all Results) at(place string) *Result {
	return &all[slices.IndexFunc(all, func(r Result) bool { return r.Place == place })]
}

// explainedBy combines a result with the failure of a dependency at the same place.
func (r Result) explainedBy(failure Result) Result {
	if kuberules.Explains(r.Finding) {
		return r
	}
	if !r.hasFailed() || r.Reason != failure.Reason || r.Place == finding.PlaceDaemon || r.Place == finding.PlaceController {
		return failure
	}
	r.Dependency = failure.Dependency // The check has seen the same, and more recently.
	return r
}

// attributeTo makes the findings unknown that may follow from a failure. That is an outage if one of them is.
func (all Results) attributeTo(failure *Result) {
	for i, r := range all {
		if !failure.hasFailed() || !r.isEvidenceOf(*failure) {
			continue
		}
		if r.Impact == finding.Outage {
			failure.Impact = finding.Outage
		}
		all[i].setUnknown("did not pass, which may follow from " + failure.Reason)
	}
}

// withoutNodeReports makes unknown what only the entry of an absent node daemon says. The daemon's own finding then says that
// it may hide an outage, since a mere risk would read as if the traffic passed.
func (all Results) withoutNodeReports(hasGuest bool) {
	daemon := all.at(finding.PlaceDaemon)
	all.attributeTo(daemon)
	why := ""
	if hasGuest {
		why = ": without the daemon, OVN may drop the packets of a guest that has taken another address"
	}
	for i, r := range all {
		if !r.isFinding() || r.Dependency != "" || !isNodeReport(r.Finding) {
			continue
		}
		if r.Impact == finding.Outage {
			why = ": the daemon's last report was the outage " + r.Reason
		}
		all[i].setUnknown(notAsked)
	}
	if daemon.Reason == podevent.NodeDaemonNotReady && daemon.Impact != finding.Outage {
		*daemon = daemon.alsoSeen("it is unknown whether the workload is cut off already%s", why)
	}
}

func (r *Result) setUnknown(why string) {
	r.Verdict = Unknown
	r.Finding = unknown("%s", why).Finding
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/dependency"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

// answering returns the result for a daemon that answers. An older one has no list.
func answering(all dependency.States) Result {
	return ok("answers%s", clause(strings.Join(DescribeDependencies(all), ", ")))
}

// tracedDaemon is one of the two daemons in a trace.
type tracedDaemon struct {
	place, reason string
	dependencies  dependency.States
}

func (a *attachment) nodeDaemon() tracedDaemon {
	d := tracedDaemon{finding.PlaceDaemon, podevent.NodeDaemonNotReady, dependenciesAfter(a.NodeError)}
	if a.Node != nil && a.Node.Name == a.node {
		d.dependencies = a.Node.Dependencies
	}
	return d
}

func (a *attachment) controller() tracedDaemon {
	d := tracedDaemon{place: finding.PlaceController, reason: podevent.ControllerNotReady}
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
		mayFollow := func(r Result) bool { return r.mayBeDisturbed() && disturbs(dependency.States{s}, r.Place) }
		return !s.Failing && (s.Since.IsZero() || !slices.ContainsFunc(results, mayFollow))
	})
}

func (r Result) mayBeDisturbed() bool { return r.isFinding() && r.Dependency == "" }

// givenDaemons returns a trace in which the daemons' own faults take the place of their consequences.
func (a *attachment) givenDaemons(results Results) Results {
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
		results.attributeTo(own, func(r Result) bool { return disturbs(failed, r.Place) })
	}
	if vswitch := results.at(finding.PlaceVSwitch); vswitch.hasFailed() { // The trace may be the first to notice a stall.
		results.attributeTo(vswitch, func(r Result) bool { return slices.Contains(placesAtSite, r.Place) })
	}
	if a.Node == nil && results.at(finding.PlaceDaemon).hasFailed() {
		results.withoutNodeReports()
	}
	if failed := policyObstacles(a.nodeDaemon().dependencies, a.controller().dependencies); len(failed) > 0 {
		results.at(placePolicies).setUnknown("they may not be in force while " + string(failed[0].Name) + " fails")
	}
	return results
}

// at returns the result at a place that every trace of a pod has.
func (all Results) at(place string) *Result {
	return &all[slices.IndexFunc(all, func(r Result) bool { return r.Place == place })]
}

// explainedBy combines a result with the failure of a dependency at the same place.
func (r Result) explainedBy(failure Result) Result {
	if !r.hasFailed() || r.Reason != failure.Reason || r.Place == finding.PlaceDaemon || r.Place == finding.PlaceController {
		return failure
	}
	r.Dependency = failure.Dependency // The check has seen the same, and more recently.
	return r
}

// attributeTo makes the findings unknown that may follow from a failure. That is an outage if one of them is.
func (all Results) attributeTo(failure *Result, mayFollow func(Result) bool) {
	for i, r := range all {
		if !r.mayBeDisturbed() || !mayFollow(r) {
			continue
		}
		if r.Impact == finding.Outage {
			failure.Impact = finding.Outage
		}
		all[i].setUnknown("did not pass, which may follow from " + failure.Reason)
	}
}

// withoutNodeReports makes unknown what only the entry of an absent node daemon says.
func (all Results) withoutNodeReports() {
	all.attributeTo(all.at(finding.PlaceDaemon), func(r Result) bool { return outlastsDaemon(r.Finding) })
	for i, r := range all {
		if r.mayBeDisturbed() && isNodeReport(r.Finding) {
			all[i].setUnknown(notAsked)
		}
	}
}

func (r *Result) setUnknown(why string) {
	r.Verdict = Unknown
	r.Finding = unknown("%s", why).Finding
}

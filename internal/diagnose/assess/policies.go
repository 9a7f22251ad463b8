// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding/objectrules"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// policyEffect names the policies that isolate a pod in one direction, and those that have rules for it.
type policyEffect struct{ isolating, allowing []string }

func policyEffectIn(direction string, policies []evidence.Policy) (effect policyEffect) {
	for _, p := range policies {
		if slices.Contains(p.Isolates, direction) {
			effect.isolating = append(effect.isolating, p.Name)
		}
		if slices.Contains(p.Allows, direction) {
			effect.allowing = append(effect.allowing, p.Name)
		}
	}
	return effect
}

func (e policyEffect) deniesAll() bool { return len(e.isolating) > 0 && len(e.allowing) == 0 }

// directionsClosedBy returns the directions in which nothing is allowed to the pod, because a policy has lost all its rules to a problem.
func directionsClosedBy(p evidence.ObjectProblem, policies []evidence.Policy) (closed []string) {
	losesRules := p.Kind == "MultiNetworkPolicy" && (p.Reason == podevent.InvalidPolicy || p.Reason == podevent.InternalError)
	i := slices.IndexFunc(policies, func(policy evidence.Policy) bool { return policy.Name == p.Namespace+"/"+p.Name })
	if !losesRules || i < 0 || len(policies[i].Allows) > 0 {
		return nil
	}
	for _, direction := range policies[i].Isolates {
		if policyEffectIn(direction, policies).deniesAll() {
			closed = append(closed, strings.ToLower(direction))
		}
	}
	return closed
}

// PolicyNames joins the names in several lists for a message.
func PolicyNames(lists ...[]string) string {
	names := slices.Concat(lists...)
	slices.Sort(names)
	return "MultiNetworkPolicy " + strings.Join(slices.Compact(names), ", ")
}

// describeUndeclaredPorts lists the named ports that no destination pod declares, each with its policy.
func describeUndeclaredPorts(c *evidence.Controller) string {
	var undeclared []string
	for _, p := range c.Policies {
		for _, port := range c.UndeclaredPorts[p.Name] {
			undeclared = append(undeclared, port+" in MultiNetworkPolicy "+p.Name)
		}
	}
	slices.Sort(undeclared)
	return strings.Join(undeclared, ", ")
}

// checkPolicies says what the policies let pass. That is only advice, even if it is nothing, since it is their job. A policy
// with a mistake has a result of its own.
func checkPolicies(a *attachment) Result {
	if a.Controller == nil || a.Controller.Busy {
		return unknown("no information from the controller")
	}
	f := a.policyIsolation().withImpact(finding.Advice)
	undeclared := describeUndeclaredPorts(a.Controller)
	if undeclared == "" || f.Verdict == Failed || !a.address().IsValid() { // a pod's ports count once it has an address
		return f
	}
	const remedy = "correct the port's name or protocol, or declare it in the ports of a container, unless it is meant for other pods"
	return warning(podevent.UndeclaredPort, "a named port allows nothing here, because no destination pod declares it: %s; %s", undeclared, f.Message()).
		advise(remedy + clause(f.Advice()))
}

// withPolicyFault names a known fault of OVN or Open vSwitch beside the part that has it, if a policy selects the pod.
func (a *attachment) withPolicyFault(r Result, fault ovnFault) Result {
	if a.Controller == nil || len(a.Controller.Policies) == 0 {
		return r
	}
	return a.withOVNFault(r, fault)
}

// policyIsolation is the finding about the directions that policies close.
func (a *attachment) policyIsolation() Result {
	const addRule = "nothing if that is intended; otherwise add a rule to one of them, or take the pod out of their podSelector; if one has an InvalidPolicy Event, correct that first"
	ingress := policyEffectIn("Ingress", a.Controller.Policies)
	egress := policyEffectIn("Egress", a.Controller.Policies)
	switch {
	case egress.deniesAll() && ingress.deniesAll():
		return failed(podevent.IsolatedByPolicy, "Egress and Ingress: only DHCP and ARP are allowed, by %s", PolicyNames(egress.isolating, ingress.isolating)).advise(addRule)
	case egress.deniesAll() && len(ingress.allowing) == 0:
		return failed(podevent.IsolatedByPolicy, "Egress: only DHCP and ARP are allowed, by %s; Ingress: all connections pass, with their replies", PolicyNames(egress.isolating)).advise(addRule)
	case egress.deniesAll():
		return warning(podevent.IsolatedByPolicy, "Egress: only DHCP, ARP and replies are allowed, by %s; Ingress: what %s allows can pass", PolicyNames(egress.isolating), PolicyNames(ingress.allowing)).
			advise("nothing if the pod is only a server; otherwise add an egress rule, or correct the policy if it has an InvalidPolicy Event")
	case ingress.deniesAll():
		return warning(podevent.IsolatedByPolicy, "Ingress: only DHCP, ARP and replies are allowed, by %s", PolicyNames(ingress.isolating)).
			advise("nothing if the pod is only a client; otherwise add an ingress rule, or correct the policy if it has an InvalidPolicy Event")
	case len(a.Controller.Policies) > 0:
		return ok("only what %s allows can pass", PolicyNames(ingress.isolating, egress.isolating))
	case a.Controller.Port == nil:
		return pending("policies apply once the pod has a logical port")
	case slices.ContainsFunc(a.Controller.ObjectProblems, func(p evidence.ObjectProblem) bool { return p.SubjectKind() == finding.Policy }):
		return ok("none is in force for the pod")
	}
	return ok("none selects the pod")
}

// objectResults returns a warning for each problem of a policy or grant that may be meant for the attachment.
func (a *attachment) objectResults() (results []Result) {
	if a.Controller == nil {
		return nil
	}
	for _, p := range a.Controller.ObjectProblems {
		r := Result{Place: string(p.SubjectKind()), Verdict: Warning, Finding: objectrules.OfObject(p)}
		if lacksNetwork(p) {
			r.Remedies[0].Text = "if the policy is meant for this network, name " + podnet.NADName(a.NADKey) + " in its annotation " + objectrules.PolicyFor
		}
		if closed := directionsClosedBy(p, a.Controller.Policies); len(closed) > 0 {
			r = r.withImpact(finding.Outage).alsoSeen("it selects this pod, and no other policy allows any %s", strings.Join(closed, " or "))
		}
		results = append(results, r)
	}
	return results
}

// isAboutObject reports whether a result is one of objectResults, and so no consequence of another.
func (r Result) isAboutObject() bool {
	return r.Subject.Kind == finding.Policy || r.Subject.Kind == finding.Grant
}

// lacksNetwork reports whether a policy's problem is that it names no usable NAD.
func lacksNetwork(p evidence.ObjectProblem) bool {
	return p.Reason == podevent.NetworkUnusable || p.Reason == podevent.InvalidPolicy && p.Network == ""
}

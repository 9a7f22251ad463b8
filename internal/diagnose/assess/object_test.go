// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestOfObject(t *testing.T) {
	for _, c := range []struct {
		kind, reason string
		subject      finding.Kind
		impact       finding.Impact
	}{
		{"MultiNetworkPolicy", podevent.NetworkUnusable, finding.Policy, finding.AtRisk},
		{"NetworkQoS", podevent.InvalidNetworkQoS, finding.Policy, finding.AtRisk},
		{"Namespace", podevent.InvalidACLLogging, finding.Policy, finding.Advice},
		{"NetworkGrant", podevent.InternalError, finding.Grant, finding.AtRisk},
		{"NetworkGrant", podevent.UnknownNamespace, finding.Grant, finding.Advice},
		{"ClusterUserDefinedNetwork", podevent.InvalidGrant, finding.Grant, finding.AtRisk},
		{"NetworkAttachmentDefinition", podevent.WrongPluginType, finding.Network, finding.AtRisk},
		{"NetworkAttachmentDefinition", podevent.UnknownNetworkConfigKey, finding.Network, finding.Advice},
		{"Node", podevent.InternalError, finding.Node, finding.AtRisk},
	} {
		if got := OfObject(evidence.ObjectProblem{Kind: c.kind, Reason: c.reason}); got.Subject.Kind != c.subject || got.Impact != c.impact {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestTraceNamesPolicyThatIsNotInForce(t *testing.T) {
	e := healthy()
	e.Controller.ObjectProblems = []evidence.ObjectProblem{{Kind: "MultiNetworkPolicy", Namespace: "default", Name: "deny", Reason: podevent.NetworkUnusable, Network: "default/lna"}}
	results := Trace(now, *e)
	want := finding.Subject{Kind: finding.Policy, Namespace: "default", Name: "deny", Network: "default/lna"}
	if !slices.ContainsFunc(results, func(r Result) bool { return r.Subject == want && r.Verdict == Warning && r.Impact == finding.AtRisk }) {
		t.Errorf("no result says that the policy is at risk: %+v", results)
	}
	if slices.ContainsFunc(results, func(r Result) bool { return r.Message() == "none selects the pod" }) {
		t.Error("a result says that no policy selects the pod")
	}
}

func TestDefaultDenyIsOnlyAdvice(t *testing.T) {
	for _, directions := range [][]string{{"Ingress"}, {"Egress"}, {"Ingress", "Egress"}} {
		e := healthy()
		e.Controller.Policies = []evidence.Policy{{Name: "default/deny", Isolates: directions}}
		found := slices.DeleteFunc(Trace(now, *e), func(r Result) bool { return r.Verdict != Failed && r.Verdict != Warning })
		if len(found) != 1 || found[0].Impact != finding.Advice {
			t.Errorf("%v: got %+v, want one piece of advice", directions, found)
		}
	}
}

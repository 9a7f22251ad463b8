// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package assess

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestUndeclaredPortIsNamed(t *testing.T) {
	e := healthy()
	ingress := []string{"Ingress"}
	e.Controller.Policies = []evidence.Policy{{Name: "default/web", Isolates: ingress, Allows: ingress}}
	e.Controller.UndeclaredPorts = map[string][]string{"default/web": {"Ingress tcp/htpp"}}
	if text := textOf(diagnose(now, *e)); !strings.Contains(text, "tcp/htpp") || strings.Contains(text, "all in order") {
		t.Errorf("want a warning about the port, got:\n%s", text)
	}
}

func TestIncompleteQuarantineIsShown(t *testing.T) {
	e := healthy()
	ingress := []string{"Ingress"}
	e.Controller.Policies = []evidence.Policy{
		{Name: "default/web", Isolates: ingress, Allows: ingress},
		{Name: "default/quarantine", Isolates: []string{"Egress", "Ingress"}},
	}
	const want = "by MultiNetworkPolicy default/quarantine; Ingress: what MultiNetworkPolicy default/web allows"
	text := strings.Join(strings.Fields(textOf(diagnose(now, *e))), " ")
	if !strings.Contains(text, want) || strings.Contains(text, "FAILED") {
		t.Errorf("want a warning with %q, got:\n%s", want, text)
	}
}

func TestUndeclaredPortHidesNoClosedDirection(t *testing.T) {
	e := healthy()
	e.Controller.Policies = []evidence.Policy{{Name: "default/web", Isolates: []string{"Ingress", "Egress"}, Allows: []string{"Egress"}}}
	e.Controller.UndeclaredPorts = map[string][]string{"default/web": {"Egress tcp/htpp"}}
	if text := textOf(diagnose(now, *e)); !strings.Contains(text, "tcp/htpp") || !strings.Contains(text, "Ingress: only DHCP") {
		t.Errorf("want the port and the closed ingress, got:\n%s", text)
	}
}

func TestUnreportedPolicyBlocksOnlyWithController(t *testing.T) {
	for _, isReady := range []bool{true, false} {
		s := RelatedObjects{
			Daemons:            &Daemons{Controllers: map[string][]DaemonPod{"": {{IsReady: isReady}}}},
			Policies:           []evidence.Policy{{Name: "a/p", Isolates: []string{"Ingress"}}},
			UnreportedPolicies: []evidence.ObjectProblem{{Kind: "MultiNetworkPolicy", Namespace: "a", Name: "p", Reason: "InvalidPolicy"}},
		}
		if got := s.blockingPolicies(&corev1.Pod{}); (len(got) > 0) != isReady {
			t.Errorf("the controller is ready: %v; got %+v", isReady, got)
		}
	}
}

func TestTraceNamesPolicyThatIsNotInForce(t *testing.T) {
	e := healthy()
	e.Controller.ObjectProblems = []evidence.ObjectProblem{{Kind: "MultiNetworkPolicy", Namespace: "default", Name: "deny", Reason: podevent.NetworkUnusable, Network: "default/lna"}}
	results := Trace(now, *e, nil)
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
		found := slices.DeleteFunc(Trace(now, *e, nil), func(r Result) bool { return r.Verdict != Failed && r.Verdict != Warning })
		if len(found) != 1 || found[0].Impact != finding.Advice {
			t.Errorf("%v: got %+v, want one piece of advice", directions, found)
		}
	}
}

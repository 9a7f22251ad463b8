// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
)

func TestAnswerNamesBrokenObjects(t *testing.T) {
	policy := func(replacements ...string) string {
		return edited(`
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, policyTypes: [Ingress]}
`, replacements...)
	}
	dmz := edited(fixture.NAD, "name: net}", "name: dmz}", "ns/net", "ns/dmz", `"net"`, `"dmz"`)
	for name, c := range map[string]struct{ object, want string }{
		"valid policy":                  {policy(), ""},
		"misspelled NAD":                {policy(": net", ": nte"), "deny NetworkUnusable ns/nte"},
		"misspelled annotation":         {policy("policy-for", "policyfor"), "deny InvalidPolicy "},
		"unreadable second NAD":         {policy(": net", ": 'dmz, /net'"), "deny InvalidPolicy ns/dmz"},
		"invalid policy":                {policy("Ingress", "ingress"), "deny InvalidPolicy ns/net"},
		"in force beside a missing NAD": {policy(": net", ": 'net, later'"), ""},
		"invalid on another network":    {policy(": net", ": dmz", "Ingress", "ingress"), ""},
		"policy for other pods":         {policy(": net", ": nte", "{}", "{matchLabels: {a: b}}"), ""},
		"policy in another namespace":   {policy("namespace: ns", "namespace: peer"), ""},
		"valid grant":                   {networkGrant(1), ""},
		"invalid grant":                 {networkGrant(1, "/24", "/33"), "g1 InvalidGrant ns/net"},
		"grant for an unknown network":  {networkGrant(1, "ns/net", "ns/nte"), "g1 InvalidGrant ns/nte"},
		"misspelled namespace":          {networkGrant(1, "[ns]", "[sn]"), "g1 UnknownNamespace ns/net"},
		"grant for another network":     {networkGrant(1, "/24", "/33", "ns/net", "ns/dmz"), ""},
		"grant for another namespace":   {networkGrant(1, "/24", "/33", "[ns]", "[peer]"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			startBench(t, func(b *bench) {
				b.stop()
				var got []string
				for _, p := range b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: "p1", NADKey: "ns/net"}).ObjectProblems {
					got = append(got, p.Name, p.Reason, p.Network)
				}
				if strings.Join(got, " ") != c.want {
					t.Errorf("problems = %q, want %q", got, c.want)
				}
			}, fixture.NAD, dmz, "kind: Namespace\nmetadata: {name: ns}", fixture.Pod("p1", mac1, "192.0.2.1/24"), c.object)
		})
	}
}

// TestAnswerNamesTypoInPolicyInForce edits policy-for. The policy stays on its network, and so hides the typo from its owner.
func TestAnswerNamesTypoInPolicyInForce(t *testing.T) {
	const policy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, policyTypes: [Ingress]}
`
	startBench(t, func(b *bench) {
		b.change(edited(policy, ": net", ": nte"))
		b.stop()
		got := b.loop.answer(b.db, evidence.Question{Namespace: "ns", Pod: "p1", NADKey: "ns/net"})
		if len(got.Policies) != 1 || len(got.ObjectProblems) != 1 || got.ObjectProblems[0].Network != "ns/nte" {
			t.Errorf("got the policies %+v with the problems %+v, want one in force that names ns/nte", got.Policies, got.ObjectProblems)
		}
	}, fixture.NAD, "kind: Namespace\nmetadata: {name: ns}", fixture.Pod("p1", mac1, "192.0.2.1/24"), policy)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
)

func TestPolicyReportSaysWhatIsEnforced(t *testing.T) {
	const (
		head      = "apiVersion: k8s.cni.cncf.io/v1beta1\nkind: MultiNetworkPolicy\nmetadata: {name: p, namespace: "
		policyFor = ", annotations: {k8s.v1.cni.cncf.io/policy-for: "
		nothing   = "does not enforce this policy on any network, and blocks no traffic"
	)
	for _, test := range []struct{ metadata, spec, want string }{
		{"ns", "{podSelector: {}, policyTypes: [Ingress]}", nothing},
		{"ns, annotations: {k8s.v1.cni.cncf.io/policy_for: net}", "{podSelector: {}}", nothing},
		{"ns" + policyFor + "nte}", "{podSelector: {}}", nothing},
		{"sn" + policyFor + "net}", "{podSelector: 1}", nothing},
		{"NS" + policyFor + "ns/net}", "{podSelector: {}}", "protects no pod of a valid namespace"},
		{"ns" + policyFor + "'net,nte'}", "{podSelector: {}}", "is enforced only on network "},
		{"ns" + policyFor + "net}", "{podSelector: {matchlabels: {a: b}}}",
			`all pods in namespace ns (spec.podSelector has no readable requirement), except what other policies allow: spec.podSelector.matchlabels: {"a":"b"}`},
		{"ns" + policyFor + "net}", "{podSelector: {matchLabels: {a: b}}, ingress: 1}", "for the pods that it selects"},
		{"ns" + policyFor + "net}", "{podSelector: {}, policyTypes: [Up]}", "blocks ingress and egress"},
	} {
		startBench(t, func(b *bench) {
			b.change(head + test.metadata + "}\nspec: " + test.spec)
			got := b.policyRows()
			if !strings.Contains(got, test.want) || strings.Contains(got, "defaultDeny") == (test.want == nothing) {
				t.Errorf("%s, %s: got\n%s\nwant %q, and rows that agree", test.metadata, test.spec, got, test.want)
			}
		}, fixture.NAD)
	}
}

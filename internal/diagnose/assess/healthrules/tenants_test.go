// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package healthrules

import (
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/nadconfig"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/diagnose/assess"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/finding"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

func TestOnlyTenantsInputLeavesTheClusterHealthy(t *testing.T) {
	pod := finding.Subject{Kind: finding.Workload, Namespace: "shop", Name: "web", Network: "shop/lan"}
	network := func(namespace, name string) finding.Subject {
		return finding.Subject{Kind: finding.Network, Namespace: namespace, Name: name, Network: namespace + "/" + name}
	}
	refused := func(nad string, add evidence.Add) finding.Finding {
		add.Error = "refused"
		f := assess.OfAdd("", add)
		f.Subject, f.Impact = pod, finding.Outage
		f.Subject.Network = nad
		return f
	}
	for _, test := range []struct {
		finding   finding.Finding
		isMistake bool
	}{
		{assess.RiskOf(finding.Subject{Kind: finding.Policy, Namespace: "shop", Name: "db"}, podevent.InvalidPolicy, ""), true},
		{assess.RiskOf(network("typo", "lan"), podevent.NetworkNotFound, ""), true},
		{assess.RiskOf(network("shop", "lan"), podevent.InvalidNetworkConfig, ""), true},
		{refused("shop/working", evidence.Add{InvalidSelection: true}), true},
		{refused("shop/working", evidence.Add{Step: evidence.StepAwaitGrant, Refusal: evidence.InvalidRequest}), true},
		{refused("bank/lan", evidence.Add{InvalidConfig: true, Refusal: evidence.NotShared}), true},
		{assess.RiskOf(pod, podevent.NoNodeForNetwork, ""), true},
		{refused("shop/working", evidence.Add{InvalidConfig: true, Refusal: evidence.NotShared}), false},
		{refused("shop/lan", evidence.Add{InvalidConfig: true}), false},
		{refused("shop/lan", evidence.Add{Step: evidence.StepAwaitGrant}), false},
		{assess.RiskOf(network("shop", "lan"), podevent.NoNodeForNetwork, ""), false},
		{assess.RiskOf(network("shop", "working"), podevent.InvalidNetworkConfig, ""), false},
		{assess.RiskOf(pod, podevent.NotAttached, ""), false},
		{assess.RiskOf(pod, podevent.FailedCreatePodSandBox, ""), false},
		{assess.RiskOf(finding.Subject{Kind: finding.Policy, Namespace: "shop", Name: "db"}, podevent.NorthboundRefused, ""), false},
	} {
		c := workingCluster()
		c.Attachments = []ListedAttachment{
			{Workload: "web", Pod: types.NamespacedName{Namespace: "shop"}, NAD: test.finding.Subject.Network, Node: "a", Findings: []finding.Finding{test.finding}},
			{Workload: "db", Pod: types.NamespacedName{Namespace: "shop"}, NAD: "shop/working", Node: "a", Address: "10.0.0.2/24"},
		}
		h := OfCluster(c)
		if len(h.Findings) != 1 || (h.State == Healthy) != test.isMistake || slices.Equal(h.NamespacesWithMistakes, []string{"shop"}) != test.isMistake {
			t.Errorf("%s of %v: got %+v", test.finding.Reason, test.finding.Subject, h)
		}
		c.Namespace = "shop"
		if h := OfCluster(c); h.State != Unhealthy {
			t.Errorf("%s of %v: the namespace is %s", test.finding.Reason, test.finding.Subject, h.State)
		}
	}
}

func TestEachFaultBreaksAPart(t *testing.T) {
	for _, row := range finding.Table() {
		for _, dependency := range []string{"", "of-a-newer-daemon"} {
			f := finding.Finding{Subject: finding.Subject{Kind: row.Subject}, Reason: row.Reason, Dependency: dependency}
			if state := stateOf(partsOf(workingCluster(), []finding.Finding{f}, nil)); state != Unhealthy {
				t.Errorf("with %s, the state is %s", row.Reason, state)
			}
		}
	}
}

func TestControllersRejectionIsListed(t *testing.T) {
	c := workingCluster()
	c.NADs = map[string]nadconfig.Config{"default/lan": nadconfig.Read("default/lan", lan, "")}
	problem := evidence.ObjectProblem{Kind: nadKind, Namespace: "default", Name: "lan", Reason: podevent.UnknownGatewayNode}
	c.Daemons.Answers = map[string]assess.DaemonAnswer{"controller": {Leads: true, NADProblems: []evidence.ObjectProblem{problem}}}
	if h := OfCluster(c); len(h.Findings) != 1 || h.Objects[nadKind].Broken != 1 || h.State != Healthy {
		t.Errorf("without a workload: got %+v", h)
	}
	c.Attachments = []ListedAttachment{{Workload: "db", NAD: "default/lan", Node: "a", Works: true}}
	if h := OfCluster(c); h.State != Unhealthy {
		t.Errorf("with a workload: got %+v", h)
	}
}

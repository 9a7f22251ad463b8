//go:build lab || cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

const (
	// releaseWithNodeLabels is the commit of v0.7.0, whose nodes compare their tests through their Nodes.
	releaseWithNodeLabels = "14b56ea7"
	lanResource           = "ovn-dhcp-ipam.io/physnet.untagged"
)

// TestSchedulingThroughUpgrade keeps pods from a node without the network before and after an upgrade, and after the rollback.
// In between, the whole site fails, which must change no Node.
func TestSchedulingThroughUpgrade(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	released := olderVersion(t, releaseWithNodeLabels)
	if released == "" {
		t.Skipf(`NOT TESTED: the repository lacks revision %s to upgrade from; "git fetch --unshallow" gets it`, releaseWithNodeLabels)
	}
	const (
		answered   = " -o name -l answered." + lanResource
		leases     = "kubectl -n ovn-dhcp-ipam get leases"
		nodeWrites = `grep -F '"resource":"nodes"' "$CLUSTER/log/audit.log"`
		upgrade    = helmUpgrade + "deploy/chart --reuse-values" + awaitRollout
	)
	remove(t)
	t.Cleanup(func() {
		cutOnly(t)
		shell(t, "kubectl delete --ignore-not-found --cascade=foreground -f test/cluster/scheduled.yaml")
		remove(t)
	})
	logs(t)
	shell(t, "test/cluster/install.sh chart "+released)
	cutOnly(t, "n2")
	shell(t, "kubectl apply -f test/cluster/scheduled.yaml")
	verdicts := awaitVerdicts(t, noderesource.CutOff)
	checkUnchanged := func() {
		t.Helper()
		checkPlacement(t, "n1")
		if now := awaitVerdicts(t, noderesource.CutOff); now != verdicts {
			t.Errorf("the nodes' verdicts have changed from %s to %s", verdicts, now)
		}
	}
	awaitLines(t, "kubectl get nodes"+answered, 1)
	checkUnchanged()

	shell(t, upgrade)
	awaitLines(t, "kubectl get nodes"+answered, 0)
	awaitLines(t, leases+answered, 1)
	checkUnchanged()
	cutOnly(t)
	awaitVerdicts(t, "")
	checkPlacement(t, "n1\nn2")

	before := shell(t, nodeWrites)
	cutOnly(t, "n1", "n2")
	awaitLines(t, leases+answered, 0)
	cutOnly(t)
	awaitLines(t, leases+answered, 2)
	if added := strings.TrimPrefix(shell(t, nodeWrites), before); added != "" {
		t.Errorf("the site's outage has changed Nodes:%s", added)
	}

	cutOnly(t, "n2")
	verdicts = awaitVerdicts(t, noderesource.CutOff)
	shell(t, "helm rollback --namespace ovn-dhcp-ipam ovn-dhcp-ipam"+awaitRollout)
	awaitLines(t, "kubectl get nodes"+answered, 1)
	checkUnchanged()

	shell(t, upgrade)
	shell(t, "kubectl delete -f test/cluster/scheduled.yaml")
	awaitLines(t, "kubectl -n ovn-dhcp-ipam get nodes,leases -o yaml | { grep -F -e ovn-dhcp-ipam.io/ -e "+noderesource.LeasePrefix+" || true; }", 0)
}

// cutOnly makes the switch drop the frames of these nodes and no others, in one step.
func cutOnly(t *testing.T, nodes ...string) {
	t.Helper()
	rules := "add table netdev cut; delete table netdev cut"
	for _, node := range nodes {
		rules += fmt.Sprintf("; table netdev cut { chain %s { type filter hook ingress device %[1]s priority 0; policy drop; }; }", node)
	}
	shell(t, "phys nft '"+rules+"'")
}

// awaitLines waits until a script prints a number of lines.
func awaitLines(t *testing.T, script string, want int) {
	t.Helper()
	eventually(t, func() string {
		if got := shell(t, "sleep 2; "+script+" | wc -l"); got != fmt.Sprint(want) {
			return fmt.Sprintf("%s prints %s lines, want %d", script, got, want)
		}
		return ""
	})
}

// awaitVerdicts waits until n1 offers the resource, and n2 has a reason. It returns the times at which these began.
func awaitVerdicts(t *testing.T, ofSecond noderesource.Reason) (times string) {
	t.Helper()
	eventually(t, func() string {
		var nodes corev1.NodeList
		if err := json.Unmarshal([]byte(shell(t, "sleep 2; kubectl get -o json nodes n1 n2")), &nodes); err != nil {
			t.Fatal(err)
		}
		times = ""
		for i, want := range []noderesource.Reason{"", ofSecond} {
			offer := noderesource.OfferOf(&nodes.Items[i], lanResource)
			if offer.Withheld != want || (offer.Quantity > 0) != (want == "") {
				return fmt.Sprintf("%s shows %+v, want the reason %q", nodes.Items[i].Name, offer, want)
			}
			times += fmt.Sprintln(offer.Since)
		}
		return ""
	})
	return times
}

// checkPlacement runs a few pods for a moment. want has a line for each node that must get some.
func checkPlacement(t *testing.T, want string) {
	t.Helper()
	shell(t, "kubectl scale deployment/spread --replicas 4; kubectl rollout status deployment/spread --timeout 300s")
	if got := shell(t, "kubectl get pods -l app=spread --no-headers -o custom-columns=:spec.nodeName | sort -u"); got != want {
		t.Errorf("the pods are on %q, want %q", got, want)
	}
	shell(t, "kubectl scale deployment/spread --replicas 0")
	awaitLines(t, "kubectl get pods -l app=spread -o name", 0)
}

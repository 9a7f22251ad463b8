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

const lanResource = "ovn-dhcp-ipam.io/physnet.untagged"

// TestSchedulingThroughOutage keeps pods from a node without the network. Then the whole site fails, which must change no Node.
func TestSchedulingThroughOutage(t *testing.T) {
	testenv.Declare(t, testenv.Long)
	const (
		answered   = "kubectl -n ovn-dhcp-ipam get leases -o name -l answered." + lanResource
		nodeWrites = `grep -F '"resource":"nodes"' "$CLUSTER/log/audit.log"`
	)
	remove(t)
	t.Cleanup(func() {
		cutOnly(t)
		shell(t, "kubectl delete --ignore-not-found --cascade=foreground -f test/cluster/scheduled.yaml")
		remove(t)
	})
	logs(t)
	shell(t, "test/cluster/install.sh chart")
	cutOnly(t, "n2")
	shell(t, "kubectl apply -f test/cluster/scheduled.yaml")
	awaitVerdicts(t, noderesource.CutOff)
	awaitLines(t, answered, 1)
	checkPlacement(t, "n1")
	cutOnly(t)
	awaitVerdicts(t, "")
	checkPlacement(t, "n1\nn2")

	before := shell(t, nodeWrites)
	cutOnly(t, "n1", "n2")
	awaitLines(t, answered, 0)
	cutOnly(t)
	awaitLines(t, answered, 2)
	if added := strings.TrimPrefix(shell(t, nodeWrites), before); added != "" {
		t.Errorf("the site's outage has changed Nodes:%s", added)
	}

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

// awaitVerdicts waits until n1 offers the resource, and n2 has a reason.
func awaitVerdicts(t *testing.T, ofSecond noderesource.Reason) {
	t.Helper()
	eventually(t, func() string {
		var nodes corev1.NodeList
		if err := json.Unmarshal([]byte(shell(t, "sleep 2; kubectl get -o json nodes n1 n2")), &nodes); err != nil {
			t.Fatal(err)
		}
		for i, want := range []noderesource.Reason{"", ofSecond} {
			offer := noderesource.OfferOf(&nodes.Items[i], lanResource)
			if offer.Withheld != want || (offer.Quantity > 0) != (want == "") {
				return fmt.Sprintf("%s shows %+v, want the reason %q", nodes.Items[i].Name, offer, want)
			}
		}
		return ""
	})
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

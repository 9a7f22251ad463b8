//go:build cluster

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/annotation/noderesource"
)

// idleTime is long enough for two of each node's routine probes.
const idleTime = 100 * time.Second

// TestScheduling has the real scheduler avoid a node whose switch port lacks the network. The real kubelets are restarted with
// the resource missing, and with a port limit that is smaller than their pods need.
func TestScheduling(t *testing.T) {
	installed(t)
	cutOnly(t, "n2")
	t.Cleanup(func() { cutOnly(t) })
	apply(t, `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinition
metadata:
  name: scheduled
  annotations: {k8s.v1.cni.cncf.io/resourceName: `+lanResource+`}
spec:
  config: |
    {"cniVersion": "1.0.0", "name": "scheduled", "type": "ovn-dhcp", "netAttachDefName": "default/scheduled",
     "topology": "localnet", "physicalNetworkName": "physnet", "ipam": {"type": "dhcp"}}`)
	t.Cleanup(func() {
		shell(t, "kubectl delete pods -l scheduled --wait")
		nothingLeft(t)
	})

	// The pods don't wait for the nodes' first test.
	if nodes := schedulePods(t, "first", 20); nodes["n1"] != 20 {
		t.Fatalf("the pods are on %v, want all on n1", nodes)
	}
	awaitOffer(t, "n2", noderesource.CutOff)
	// Only n1 has this label once the challenge is over.
	awaitLines(t, "kubectl -n ovn-dhcp-ipam get leases -o name -l "+noderesource.AsksLabel("n1"), 1)
	checkIdle(t, `"resource":"(nodes|leases)"`) // The pods' short leases are renewed meanwhile.

	cutOnly(t)
	repaired := time.Now()
	awaitOffer(t, "n2", "")
	t.Logf("n2 offers the resource %v after the repair", time.Since(repaired).Round(time.Second))
	if nodes := schedulePods(t, "second", 6); nodes["n1"] == 0 || nodes["n2"] == 0 {
		t.Fatalf("after the repair, the new pods are on %v, want both nodes", nodes)
	}
	t.Logf("new pods run on both nodes %v after the repair", time.Since(repaired).Round(time.Second))

	cutOnly(t, "n2")
	broken := time.Now()
	awaitOffer(t, "n2", noderesource.CutOff)
	t.Logf("n2 withholds the resource %v after the fault", time.Since(broken).Round(time.Second))
	checkKubeletsKeepPods(t)
	cutOnly(t)

	// A pod may request more than the ports that it has, so n2 is not full with the smaller limit.
	shell(t, "kubectl apply -f - <<'END'\n"+requestingPod("large", "large", 30)+"\n  nodeName: n2\nEND")
	shell(t, "kubectl wait --for=condition=Ready --timeout 300s pod/large")
	limitPorts(t, 10)
	onN1 := pods(t, "scheduled", "--field-selector=spec.nodeName=n1")
	if got := awaitOffer(t, "n1", noderesource.Full).Quantity; int(got) != len(onN1) {
		t.Errorf("the full node n1 lists %d, want the %d that its pods request", got, len(onN1))
	}
	if got := awaitOffer(t, "n2", "").Quantity; got <= 30 || got >= 36 {
		t.Errorf("n2 offers %d, want what its pods request", got)
	}
	checkKubeletsKeepPods(t)

	shell(t, "kubectl delete pods -l scheduled --wait")
	nothingLeft(t)
	shell(t, "kubectl -n ovn-dhcp-ipam rollout restart daemonset/ovn-dhcp-ipam-node; "+awaitNodeDaemons)
	eventually(t, func() string {
		for _, node := range []string{"n1", "n2"} {
			if offer := awaitOffer(t, node, ""); offer.Quantity != 10 {
				return fmt.Sprintf("%s shows %+v", node, offer)
			}
		}
		return ""
	})
	awaitLines(t, "kubectl -n ovn-dhcp-ipam get leases -o name -l answered."+lanResource, 2)
	checkIdle(t, "")

	shell(t, "kubectl annotate net-attach-def scheduled k8s.v1.cni.cncf.io/resourceName-")
	eventually(t, func() string { return shell(t, "kubectl get nodes -o yaml | { grep -F ovn-dhcp-ipam.io/ || true; }") })
}

const awaitNodeDaemons = "kubectl -n ovn-dhcp-ipam rollout status daemonset/ovn-dhcp-ipam-node --timeout 300s"

// limitPorts gives the node daemons a port limit until the test ends.
func limitPorts(t *testing.T, ports int) {
	t.Helper()
	t.Cleanup(func() { shell(t, "kubectl apply -f deploy/install.yaml; "+awaitNodeDaemons) })
	shell(t, fmt.Sprintf(`kubectl -n ovn-dhcp-ipam patch daemonset ovn-dhcp-ipam-node --type json \
		-p '[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--max-ports=%d"}]'; %s`, ports, awaitNodeDaemons))
}

// requestingPod returns a pod that would rather be on another node than the others of its group.
func requestingPod(name, group string, units int) string {
	return fmt.Sprintf(`
---
apiVersion: v1
kind: Pod
metadata:
  name: %s
  labels: {scheduled: %s}
  annotations: {k8s.v1.cni.cncf.io/networks: scheduled}
spec:
  terminationGracePeriodSeconds: 1
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {scheduled: %[2]s}}}
  containers:
  - {name: sleep, image: "busybox:1", resources: {limits: {%[3]s: %[4]d}}}`, name, group, lanResource, units)
}

// schedulePods starts pods, waits until the site reaches them, and returns how many each node has.
func schedulePods(t *testing.T, group string, count int) map[string]int {
	t.Helper()
	var manifest strings.Builder
	for i := range count {
		manifest.WriteString(requestingPod(fmt.Sprint(group, i), group, 1))
	}
	shell(t, "kubectl create -f - <<'END'"+manifest.String()+"\nEND")
	shell(t, "kubectl wait --for=condition=Ready --timeout 600s pods -l scheduled="+group)
	nodes := map[string]int{}
	for _, pod := range pods(t, "scheduled="+group) {
		shell(t, "phys ping -c 1 -w 60 "+pod.address)
		nodes[pod.node]++
	}
	return nodes
}

// awaitOffer waits until a node withholds the resource for a reason, or offers it if that is empty. A full node still lists
// the resource if its pods have used that up.
func awaitOffer(t *testing.T, name string, want noderesource.Reason) (offer noderesource.Offer) {
	t.Helper()
	eventually(t, func() string {
		node := &corev1.Node{}
		if err := json.Unmarshal([]byte(shell(t, "sleep 1; kubectl get -o json node "+name)), node); err != nil {
			t.Fatal(err)
		}
		offer = noderesource.OfferOf(node, lanResource)
		_, isListed := node.Status.Allocatable[lanResource]
		if offer.Withheld != want || isListed != (want == "" || want == noderesource.Full) {
			return fmt.Sprintf("%s shows %+v, want the reason %q", name, offer, want)
		}
		return ""
	})
	return offer
}

// checkIdle fails the test if a node daemon makes a write whose line in the audit log matches a pattern.
func checkIdle(t *testing.T, pattern string) {
	t.Helper()
	writes := `grep -E '` + pattern + `' "$CLUSTER/log/audit.log"` // This fails if even the earlier writes are missing.
	before := shell(t, writes)
	time.Sleep(idleTime)
	if added := strings.TrimPrefix(shell(t, writes), before); added != "" {
		t.Errorf("idle nodes have written:%s", added)
	}
}

// checkKubeletsKeepPods restarts both kubelets. A kubelet has admitted its old pods again by the time that it runs a new one.
func checkKubeletsKeepPods(t *testing.T) {
	t.Helper()
	const containers = `kubectl get pods -l scheduled -o custom-columns=:metadata.name,:status.phase,:status.reason,:status.containerStatuses[0].containerID`
	before := shell(t, containers)
	shell(t, `
		for node in n1 n2; do
			machine restart $node kubelet
			kubectl run later-$node --image busybox:1 --overrides '{"spec": {"nodeName": "'$node'", "terminationGracePeriodSeconds": 1}}'
		done
		kubectl wait --for=condition=Ready --timeout 300s pod/later-n1 pod/later-n2
		kubectl delete pod later-n1 later-n2`)
	if after := shell(t, containers); after != before {
		t.Fatalf("the kubelets' restart has changed the pods from\n%s\nto\n%s", before, after)
	}
}

//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/containernetworking/cni/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/site"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// editedLayer3World has a pod on node2, whose subnet never changes. The tests edit that of node3.
type editedLayer3World struct {
	layer3World
	web overlayPod
}

const (
	scopeOfNode3  = "10.50.3.0/24"
	mistypedScope = "10.50.33.0/24"
)

// TestLayer3Edits wants each edit to affect only the node that it names, in every zone.
func TestLayer3Edits(t *testing.T) {
	testenv.Declare(t, testenv.Interconnect, testenv.MoreCases)
	t.Parallel()
	kinds := []string{lab.ServerKea}
	if testenv.AllCases(t) {
		kinds = append(kinds, lab.ServerDnsmasq)
	}
	for _, kind := range kinds {
		for name, test := range map[string]func(editedLayer3World){
			"new node":    editedLayer3World.testNewNode,
			"correction":  editedLayer3World.testCorrectionWhilePodsRetry,
			"missed edit": editedLayer3World.testMissedEdit,
		} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				w := newLayer3World(t, kind)
				test(editedLayer3World{w, w.attach("web", 1, true)})
			})
		}
	}
}

// withNode3 returns the NAD of a namespace. subnet is that of node3, or "" to leave the node out.
func (w editedLayer3World) withNode3(namespace, subnet string) site.Network {
	subnets := map[string]string{"node2": "10.50.2.0/24"}
	if subnet != "" {
		subnets["node3"] = subnet
	}
	n := w.relayWith("nodeSubnets", subnets)
	n.Namespace = namespace
	return n
}

func (w editedLayer3World) putNode3(namespace, subnet string) site.Network {
	w.t.Helper()
	n := w.withNode3(namespace, subnet)
	w.must(w.PutNetwork(n))
	return n
}

// waitForRouteToNode3 waits until the zones of other nodes route a subnet, or none for "", to node3.
func (w editedLayer3World) waitForRouteToNode3(subnet string, nodes ...int) {
	w.t.Helper()
	w.eventually(func() string {
		for _, node := range nodes {
			got := w.nbctlOn(node, "--bare", "--columns=ip_prefix", "find", "Logical_Router_Static_Route", `nexthop="169.254.0.4"`)
			if got != subnet {
				return fmt.Sprintf("the zone of %s routes %q to node3, want %q", w.Lab.Nodes[node].Name, got, subnet)
			}
		}
		return ""
	})
}

func (w editedLayer3World) addOn(network site.Network, name string, node int) site.Call {
	return w.prepareAdd(w.podWithStaticAddresses(network.Namespace, name, node, "", ""), network)
}

// assertStarts wants a new pod to get a lease of its node's scope, and to reach the pod on node2.
func (w editedLayer3World) assertStarts(network site.Network, name string, node int) site.Call {
	w.t.Helper()
	call := w.addOn(network, name, node)
	_, addr := resultAddresses(w.t, w.callCNI(node, call))
	if want := netip.MustParsePrefix(fmt.Sprintf("10.50.%d.0/24", node+1)); addr.Masked() != want {
		w.t.Fatalf("%s has %s, want an address of %s", name, addr, want)
	}
	w.waitForPing(call.ContainerID, w.web.addr.String())
	return call
}

func (w editedLayer3World) testNewNode() {
	w.apply("{apiVersion: v1, kind: Namespace, metadata: {name: team}}")
	team := w.putNode3("team", "")
	own := w.putNode3("default", "")
	w.waitForRouteToNode3("", 0, 1)
	w.assertStarts(team, "first", 1)

	w.t.Log("one edit adds the node for both namespaces")
	team = w.putNode3("team", scopeOfNode3)
	w.waitForRouteToNode3(scopeOfNode3, 0, 1)
	db := w.assertStarts(own, "db", 2)
	w.assertStarts(team, "second", 2)
	pod, err := w.GetPod("default", "db")
	w.must(err)
	w.waitForReport(2, w.traceArgs(pod, 0), "nothing has failed", "10.50.3.1")
	w.waitForNetworkVerdicts("lan", "ok ok ok")

	w.t.Log("a trace knows the subnet that only the other NAD names, for which the server has no scope")
	withNode1 := w.relayWith("nodeSubnets", map[string]string{"node1": "10.50.1.0/24", "node2": "10.50.2.0/24", "node3": scopeOfNode3})
	withNode1.Namespace = "team"
	w.must(w.PutNetwork(withNode1))
	w.waitForReport(0, w.traceNetworkArgs("lan"), "has no scope for the node's subnet, 10.50.1.0/24")
	misspelled := w.relayWith("nodeSubnets", map[string]string{"nod2": "10.50.2.0/24", "node3": scopeOfNode3})
	w.must(w.PutNetwork(misspelled))
	w.waitForReport(0, w.traceNetworkArgs("lan"), "nodeSubnets[nod2] can't be", "names nod2, but the cluster has no such node")
	team = w.putNode3("team", scopeOfNode3)

	w.t.Log("the older NAD can neither move the subnet of running pods, nor give it to another node")
	own = w.relayWith("nodeSubnets", map[string]string{"node1": scopeOfNode3, "node2": "10.50.2.0/24", "node3": mistypedScope})
	w.must(w.PutNetwork(own))
	w.waitForProblem("networkattachmentdefinition.default.lan", "ConflictingNetworkConfig", "nodeSubnets[node3]")
	w.assertCallFails(2, w.addOn(own, "refused", 2), types.ErrInvalidNetworkConfig, "nodeSubnets[node3]", mistypedScope, scopeOfNode3)
	refused, err := w.GetPod("default", "refused")
	w.must(err)
	w.waitForReport(2, w.traceArgs(refused, 0), "nodeSubnets[node3]")
	w.waitForReport(0, w.traceNetworkArgs("lan"), "nodeSubnets[node1]", "nodeSubnets[node3]")
	w.assertStarts(own, "elsewhere", 1)
	w.assertStarts(team, "third", 2)
	w.waitForRouteToNode3(scopeOfNode3, 0, 1)
	w.assertPing(db.ContainerID, w.web.addr.String())
}

func (w editedLayer3World) testCorrectionWhilePodsRetry() {
	w.t.Log("an invalid subnet concerns only its node")
	invalid := w.putNode3("default", "10.50.3.0/244")
	w.waitForProblem("networkattachmentdefinition.default.lan", "InvalidNetworkConfig", "10.50.3.0/244")
	w.assertStarts(invalid, "first", 1)
	w.assertCallFails(2, w.addOn(invalid, "refused", 2), types.ErrInvalidNetworkConfig, "nodeSubnets[node3]", "10.50.3.0/244")

	mistyped := w.putNode3("default", mistypedScope)
	w.waitForRouteToNode3(mistypedScope, 0, 1)
	ctx, cancel := context.WithCancel(w.t.Context())
	var retrying sync.WaitGroup
	defer retrying.Wait()
	defer cancel()
	for _, name := range []string{"waiting1", "waiting2"} {
		call := w.addOn(mistyped, name, 2)
		retrying.Go(func() { _, _ = w.CNI(ctx, 2, call) }) // The server has no such scope.
		w.eventually(func() string {
			if rows := w.nbctlOn(2, "show"); !strings.Contains(rows, podnet.PortName("default/lan", "default", name)) {
				return "the pod has no port:\n" + rows
			}
			return ""
		})
	}
	corrected := w.putNode3("default", scopeOfNode3)
	w.assertStarts(corrected, "second", 1)
	w.waitForRouteToNode3(scopeOfNode3, 0, 1)
	w.assertStarts(corrected, "db", 2)
}

// testMissedEdit stops the controller of node2. The pod needs those of its own node and of the gateway node.
func (w editedLayer3World) testMissedEdit() {
	w.putNode3("default", mistypedScope)
	w.waitForRouteToNode3(mistypedScope, 0, 1)
	w.must(w.SignalControllerOf(0, 1, syscall.SIGKILL))
	corrected := w.putNode3("default", scopeOfNode3)
	w.waitForRouteToNode3(scopeOfNode3, 0)
	db := w.addOn(corrected, "db", 2)
	w.callCNI(2, db)
	w.waitForRouteToNode3(mistypedScope, 1)

	w.must(w.StopController(0, syscall.SIGKILL))
	w.must(w.StartController())
	w.waitForRouteToNode3(scopeOfNode3, 0, 1)
	w.waitForPing(db.ContainerID, w.web.addr.String())
	w.assertStarts(corrected, "late", 1)
}

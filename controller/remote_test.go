// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// deriveAllPorts has a stopped loop derive the memberships of every pod's ports, whether it thinks them needed or not.
func (b *bench) deriveAllPorts() {
	keys := map[rowgroup.Key]bool{}
	for o := range b.m.objects {
		if o.Kind != object.KindPod {
			continue
		}
		networks, _ := podnet.AnnotationKey("").Networks(b.m.Pod(o.Namespace, o.Name)) // a broken annotation has no keys
		for _, nadKey := range networks.Keys() {
			keys[rowgroup.Port(nadKey, o.Namespace, o.Name)] = true
		}
	}
	b.loop.state.DeriveDue(keys)
}

// remotePod returns a pod on node n2 with a label team. n is the end of its name, MAC address and IP address.
func remotePod(n int, team string) string {
	pod := fixture.Pod(fmt.Sprint("remote", n), fmt.Sprintf("0a:00:00:00:01:%02d", n), fmt.Sprintf("192.0.2.%d/24", n))
	return strings.NewReplacer("nodeName: n1", "nodeName: n2", "  annotations:", "  labels: {team: "+team+"}\n  annotations:").Replace(pod)
}

// wantDerivedPods checks which pods have ports that the loop derives.
func (b *bench) wantDerivedPods(when string, want ...string) {
	b.t.Helper()
	synctest.Wait()
	var got []string
	for k := range b.loop.state.Keys() {
		if k.IsPort() {
			got = append(got, k.Pod())
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		b.t.Errorf("%s, the ports of %q are derived, want %q", when, got, want)
	}
}

// wantInRows checks which of the addresses of remotePod 1 to 3 are in the database.
func (b *bench) wantInRows(when string, want ...int) {
	b.t.Helper()
	var got []int
	for n := 1; n <= 3; n++ {
		for _, set := range b.db.All().AddressSets {
			if set.Addresses.Has(fmt.Sprint("192.0.2.", n)) {
				got = append(got, n)
				break
			}
		}
	}
	if !slices.Equal(got, want) {
		b.t.Errorf("%s, the address sets have the remote pods %v, want %v", when, got, want)
	}
}

// TestRemotePortsAreDerivedOnlyWhileNeeded goes through each way in which a zone can come to need a port of another zone.
func TestRemotePortsAreDerivedOnlyWhileNeeded(t *testing.T) {
	const policy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: peers, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {matchExpressions: [{key: team, operator: DoesNotExist}]}, ingress: [{from: [{%s}]}]}`
	local := fixture.Pod("local", mac1, "192.0.2.100/24")
	startBenchInZone(t, "z1", func(b *bench) {
		step := func(change, when string, remote ...int) {
			b.t.Helper()
			b.change(change)
			var want []string
			if b.m.Pod("ns", "local") != nil {
				want = append(want, "local")
			}
			for _, n := range remote {
				want = append(want, fmt.Sprint("remote", n))
			}
			b.wantDerivedPods(when, want...)
			b.wantInRows(when, remote...)
		}
		step(fmt.Sprintf(policy, "podSelector: {matchLabels: {team: s}}"), "with a policy that selects no port here")
		step(local, "with a port that the policy selects", 1)
		step(remotePod(2, "s"), "after a pod has got the label", 1, 2)
		step(remotePod(1, "t"), "after a pod has lost the label", 2)
		step(fmt.Sprintf(policy, "namespaceSelector: {matchLabels: {team: s}}"), "with a policy for other namespaces")
		step("kind: Namespace\nmetadata: {name: ns, labels: {team: s}}", "after the namespace has got the label", 1, 2, 3)
		step("- MultiNetworkPolicy ns/peers", "without the policy")
		step(fixture.VM("local", mac1, "192.0.2.100/24", "open"), "with a guest that leases its address")
		step(fixture.LearningNAD, "with a guest that must not choose their addresses", 1, 2, 3)
		step(local, "without the guest")
		b.change(fixture.NAD)

		b.change(zonedNode("n2", "z1", "True"))
		b.wantNetworkAnd("after their node has joined the zone", "ns.net_ns_local", "ns.net_ns_remote1", "ns.net_ns_remote2", "ns.net_ns_remote3")
		step(zonedNode("n2", "z2", "True"), "after their node has left the zone")
	}, fixture.NAD, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"), remotePod(1, "s"), remotePod(2, "t"), remotePod(3, "t"))
}

// TestDuplicatesOfPortsThatAreNotDerived checks that a pod of another zone keeps its addresses from this zone's pods for as
// long as it has them.
func TestDuplicatesOfPortsThatAreNotDerived(t *testing.T) {
	startBenchInZone(t, "z1", func(b *bench) {
		b.change(fixture.Pod("local", "0a:00:00:00:01:01", ""))
		b.wantProblem("with its MAC address", "Pod ns/local: "+podevent.MACAddressInUse)
		b.change(fixture.Pod("local", mac1, "192.0.2.1/24"))
		b.wantProblem("with its IP address", "Pod ns/local: "+podevent.AddressInUse)
		b.wantDerivedPods("during the conflict", "local")
		b.change(strings.Replace(remotePod(1, "s"), "Running", "Succeeded", 1))
		b.wantProblem("after it has completed", "")
	}, fixture.NAD, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True"), remotePod(1, "s"))
}

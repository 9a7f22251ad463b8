// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/daemonapi/evidence"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/sbdb"
)

// setChassis tells a loop about all chassis. Each is "host name physical-network...".
func setChassis(l *loop, all ...string) {
	byHost, networks := map[string][]string{}, map[string][]string{}
	for _, chassis := range all {
		fields := strings.Fields(chassis)
		byHost[fields[0]] = append(byHost[fields[0]], fields[1])
		networks[fields[1]] = fields[2:]
	}
	l.state.SetChassis(byHost)
	l.state.SetPhysicalNetworks(networks)
}

// setChassis is the function setChassis for a loop that runs.
func (b *bench) setChassis(all ...string) {
	b.pending.call(func(Database) { setChassis(b.loop, all...) })
	synctest.Wait()
}

// startWithGateways runs a test with overlayNAD, whose two gateway nodes work, and with a third node.
func startWithGateways(t *testing.T, test func(b *bench)) {
	startBench(t, func(b *bench) {
		b.setChassis("n1 one net", "n2 two net")
		b.wantGateways("at first", "two", "one")
		test(b)
	}, overlayNAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"), nodeYAML("n3", "True"))
}

func TestDeletedGatewayIsLeftOut(t *testing.T) {
	startWithGateways(t, func(b *bench) {
		b.change(nodeYAML("n2", "Unknown"))
		b.change("- Node /n2")
		b.wantGateways("while its chassis is left", "one")
		b.wantProblem("while its chassis is left", `ipam.relay.nodes[0]: there is no node "n2"`)
		b.change(nodeYAML("n1", "Unknown"))
		b.wantGateways("while the other is not ready", "one")
		b.change("- Node /n1")
		b.wantGateways("when all are deleted", "two", "one")
		b.wantProblem("when all are deleted", `there is no node "n1"`)
		b.change(nodeYAML("n1", "True"))
		b.setChassis("n1 one net")
		b.wantGateways("without its chassis", "one")
	})
}

func TestGatewayIsReplaced(t *testing.T) {
	startWithGateways(t, func(b *bench) {
		b.change("kind: Node\nmetadata: {name: n2, annotations: {k8s.ovn.org/node-chassis-id: two}}")
		b.setChassis("n1 one net", "n2 new net")
		b.wantGateways("while the annotation names the old chassis", "new", "one")
		b.change(nodeYAML("n2", "True"))
		b.setChassis("n1 one net", "n2.example.com n2 net")
		b.wantGateways("with a chassis of the node's name", "n2", "one")
		b.setChassis("n1 one net", "n2 new", "n2 old net")
		b.wantGateways("until the new chassis has the mapping", "old", "one")
		b.change(nodeYAML("n1", "Unknown"))
		b.setChassis("n1 one net")
		b.wantGateways("while only the node that isn't ready has a chassis", "n2", "one")
	})
}

func TestReinstalledGatewayIsListedOnce(t *testing.T) {
	got := gatewayNodes([]sbdb.Gateway{
		{Chassis: "old1", Hostname: "n1"},
		{Chassis: "new1", Hostname: "n1", Active: true},
		{Chassis: "old2", Hostname: "n2"},
		{Chassis: "new2", Hostname: "n2"},
		{Chassis: "three"},
	})
	if want := []evidence.GatewayNode{{Name: "n1", Active: true}, {Name: "n2"}, {Name: "three"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("trace gets %v, want %v", got, want)
	}
}

func TestUnmappedGatewayIsPassedOver(t *testing.T) {
	startWithGateways(t, func(b *bench) {
		b.setChassis("n1 one net", "n2 two other")
		b.wantGateways("without the mapping", "one")
		b.wantProblem("without the mapping", `UnmappedGatewayNode: ipam.relay.nodes[0]: node "n2" has no bridge for physical network "net"`)
		b.stop()
		b.start()
		b.wantGateways("before the southbound database answers", "one")
		b.change(nodeYAML("n1", "Unknown"))
		b.wantGateways("while the other is not ready", "one")
		b.change(nodeYAML("n1", "True"))
		b.setChassis("n1 one", "n2 two other")
		b.wantGateways("when all lack it", "two", "one")
		b.setChassis("n1 one net", "n2 two other net")
		b.wantGateways("when all have it", "two", "one")
		b.wantProblem("when all have it", "")
	})
}

// overlayBeside returns overlayNAD for another network on its VLAN, after some replacements.
func overlayBeside(name string, replacements ...string) string {
	renamed := strings.NewReplacer(`name: net`, `name: `+name, `"net"`, `"`+name+`","physicalNetworkName":"net"`, `ns/net`, `ns/`+name).Replace(overlayNAD)
	return strings.NewReplacer(replacements...).Replace(renamed)
}

func TestOverlappingNetworksConflict(t *testing.T) {
	for _, c := range []struct{ subnet, address, nextHop, want string }{
		{"192.0.2.128/25", "10.1.0.51/24", "10.1.0.1", "subnets: all or part of 192.0.2.128/25 is in use"},
		{"192.0.0.0/16", "10.1.0.51/24", "10.1.0.1", "subnets: all or part of 192.0.0.0/16 is in use"},
		{" 192.0.2.0/24", "10.1.0.51/24", "10.1.0.2", "subnets: 192.0.2.0/24 behind 10.1.0.2 is in use"},
		{"192.0.3.0/24", "10.1.0.50/16", "10.1.0.1", "ipam.relay.address: 10.1.0.50 is in use"},
		{"192.0.3.0/24", "192.0.2.9/24", "192.0.2.8", "ipam.relay.address: 192.0.2.9 is in use"},
		{"10.1.0.0/24", "10.3.0.50/24", "10.3.0.1", "subnets: all or part of 10.1.0.0/24 is in use"},
		{"192.0.3.0/24", "10.1.0.51/24", "10.1.0.1", ""},
	} {
		startBench(t, func(b *bench) {
			b.change(overlayBeside("a", "192.0.2.0/24", c.subnet, "10.1.0.50/24", c.address, `"10.1.0.1"`, `"`+c.nextHop+`"`))
			b.wantProblem("with "+c.subnet+" behind "+c.address, c.want)
			if c.want != "" {
				b.wantOverlayAnd("with " + c.subnet + " behind " + c.address)
			}
		}, overlayNAD)
	}
}

func TestSubnetCannotGrowIntoAnother(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change(strings.Replace(overlayNAD, "192.0.2.0/24", "192.0.2.0/23", 1))
		b.wantProblem("with the larger subnet", `ns/net: ConflictingNetworkConfig: subnets: all or part of 192.0.2.0/23`)
	}, overlayNAD, overlayBeside("other", "192.0.2.0/24", "192.0.3.0/24", "10.1.0.50", "10.1.0.51"))
}

func TestNoPortHasARoutersMAC(t *testing.T) {
	const refusal = `MAC address 0a:58:0a:01:00:32 is in use on network "net": the router of network "blue" has it`
	pod := fixture.Pod("p1", "0a:58:0a:01:00:32", "10.1.0.7/24")
	onVLAN := overlayBeside("blue", `"vlanID":7,`, "")
	wantPort := func(b *bench, when string, want bool) {
		t.Helper()
		if got := strings.Contains(strings.Join(b.names(), " "), port1); got != want {
			t.Errorf("%s: the pod has a port: %v", when, got)
		}
	}
	startBench(t, func(b *bench) {
		b.change(pod)
		wantPort(b, "when the router was first", false)
		b.wantProblem("when the router was first", refusal)
		b.change(overlayBeside("blue"))
		wantPort(b, "with the router on another VLAN", true)
		b.db.setUp(t, port1, true)
		b.change(onVLAN)
		wantPort(b, "when the pod was first", false)
		b.change("- NetworkAttachmentDefinition ns/blue")
		wantPort(b, "without the router", true)
		b.change("- NetworkAttachmentDefinition ns/net")
		b.change(onVLAN)
		wantPort(b, "when the pod's NAD is gone", false)
	}, fixture.NAD, onVLAN)
}

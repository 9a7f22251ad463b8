// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/topology"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
)

const overlayNAD = `
kind: NetworkAttachmentDefinition
metadata: {namespace: ns, name: net}
spec:
  config: '{"name":"net","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/net","topology":"layer2","subnets":"192.0.2.0/24","vlanID":7,
    "ipam":{"type":"dhcp","relay":{"server":"10.2.0.2","address":"10.1.0.50/24","nextHop":"10.1.0.1","nodes":["n2","n1"]}}}'
`

const nodePort1 = "net_ovn_layer2_node_n1"

func (b *bench) wantOverlayAnd(when string, ports ...string) {
	b.t.Helper()
	for _, part := range []string{"dhcp_switch", "switch_to_router", "uplink", "uplink_to_router", "uplink_to_site"} {
		ports = append(ports, "net_ovn_layer2_"+part)
	}
	b.wantRows(when, ports...)
}

// wantGateways compares the gateway chassis, given in the order of their priorities.
func (b *bench) wantGateways(when string, want ...string) {
	b.t.Helper()
	synctest.Wait()
	rows := b.db.All().GatewayChassis
	got := make([]string, len(rows))
	for _, row := range rows {
		got[100-row.Priority] = row.Chassis
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		b.t.Errorf("gateway chassis %s: got %v, want %v", when, got, want)
	}
}

func TestNodePortOutlastsPods(t *testing.T) {
	startBench(t, func(b *bench) {
		b.wantOverlayAnd("without pods")
		b.m.set(t, fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.7/24"))
		b.wantOverlayAnd("with a pod", port1, nodePort1)
		b.wantProblem("with a pod", "")
		b.change("- Pod ns/p1")
		b.wantOverlayAnd("after the pod", nodePort1)
		b.stop()
		b.start()
		b.wantOverlayAnd("after a restart", nodePort1)
		b.change("- Node /n1")
		b.wantOverlayAnd("after the node")
		b.wantProblem("after the node", `ipam.relay.nodes[1]: there is no node "n1"`)
	}, overlayNAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"))
}

func TestOverlayIsRemoved(t *testing.T) {
	startBench(t, func(b *bench) {
		b.change("- NetworkAttachmentDefinition ns/net")
		b.wantOverlayAnd("while a pod is left", port1, nodePort1)
		b.change("- Pod ns/p1")
		synctest.Wait()
		if rows := b.db.String(); rows != "" {
			t.Errorf("rows are left:\n%s", rows)
		}
		b.wantProblem("at the end", "")
	}, overlayNAD, fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.7/24"))
}

func TestTopologyChangesOnlyWithoutPods(t *testing.T) {
	pod := fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.7/24")
	startBench(t, func(b *bench) {
		b.m.set(t, overlayNAD)
		b.wantNetworkAnd("with a pod", port1)
		b.wantProblem("with a pod", `can't change its topology to "layer2" until no pod is left`)
		b.change("- Pod ns/p1")
		b.wantOverlayAnd("without pods")
		b.m.set(t, pod)
		b.wantOverlayAnd("with a new pod", port1, nodePort1)
		b.m.set(t, fixture.NAD)
		b.wantOverlayAnd("on the way back", port1, nodePort1)
		b.change("- Pod ns/p1")
		b.wantNetworkAnd("at the end")
		b.wantProblem("at the end", "")
	}, fixture.NAD, pod)
}

func TestOverlayReservesAddresses(t *testing.T) {
	for _, c := range []struct{ mac, address, want string }{
		{"0a:58:c0:00:02:01", "192.0.2.7/24", `MAC address 0a:58:c0:00:02:01 is in use on network "net": the network's router has it`},
		{topology.Layer2("net").NodePortMAC("n1").String(), "192.0.2.7/24", "the daemon of node n1 has it"},
		{"0a:00:00:00:00:01", "192.0.2.1/24", `address 192.0.2.1 on network "net": the network's router has it`},
		{"0a:00:00:00:00:01", "10.2.0.2/24", "outside the network's subnet, 192.0.2.0/24"},
	} {
		startBench(t, func(b *bench) {
			b.wantProblem("at the start", c.want)
			address, _, _ := strings.Cut(c.address, "/")
			for _, p := range b.db.All().Ports {
				if p.Name == port1 && strings.Contains(fmt.Sprint(p.Addresses, p.PortSecurity), address) {
					t.Errorf("the pod has got what is reserved: %+v", p)
				}
			}
		}, overlayNAD, fixture.Pod("p1", c.mac, c.address))
	}
}

func TestGatewayChassis(t *testing.T) {
	startBench(t, func(b *bench) {
		setChassis := func(byHost map[string][]string) {
			b.pending.call(func(Database) { b.loop.state.SetChassis(byHost) })
		}
		b.wantGateways("by the nodes' names", "n2", "n1")
		setChassis(map[string][]string{"n1": {"one"}, "n2": {"new", "old"}})
		b.wantGateways("by host names", "new", "old", "one")
		b.stop()
		b.start()
		time.Sleep(time.Minute)
		b.wantGateways("before the southbound database answers", "new", "old", "one")
		b.m.set(t, "kind: Node\nmetadata: {name: n2, annotations: {k8s.ovn.org/node-chassis-id: two}}")
		b.wantGateways("by an annotation", "two", "one")
	}, overlayNAD)
}

func TestDeadGatewayIsLeftOut(t *testing.T) {
	startBench(t, func(b *bench) {
		b.m.set(t, nodeYAML("n2", "Unknown"))
		b.wantGateways("while one is dead", "n1")
		b.m.set(t, nodeYAML("n1", "Unknown"))
		b.wantGateways("while all are dead", "n2", "n1")
		b.m.set(t, nodeYAML("n2", "True"))
		b.wantGateways("when one is back", "n2")
	}, overlayNAD, nodeYAML("n1", "True"), nodeYAML("n2", "True"))
}

// TestRelayAddressIsExclusive has another network ask for the address and subnet of a running one.
func TestRelayAddressIsExclusive(t *testing.T) {
	copied := strings.NewReplacer(`name: net`, `name: copy`, `"net"`, `"copy","physicalNetworkName":"net"`, `ns/net`, `ns/copy`).Replace(overlayNAD)
	wantRouters := func(b *bench, want int) {
		t.Helper()
		if routers := b.db.All().Routers; len(routers) != want {
			t.Errorf("got routers %+v, want %d", routers, want)
		}
	}
	startBench(t, func(b *bench) {
		synctest.Wait()
		b.m.set(t, copied)
		b.wantProblem("with a copy", `ipam.relay.address: 10.1.0.50 is in use on physical network "net", VLAN 7, by network "net"`)
		wantRouters(b, 1)
		b.m.set(t, strings.Replace(copied, `10.1.0.50`, `10.1.0.51`, 1))
		b.wantProblem("with the same subnet", `subnets: 192.0.2.0/24 behind 10.1.0.1 is in use`)
		b.m.set(t, strings.Replace(copied, `"vlanID":7`, `"vlanID":8`, 1))
		b.wantProblem("on another VLAN", "")
		wantRouters(b, 2)
		b.m.set(t, copied)
		b.wantProblem("back on the VLAN", `by network "net"`)
		b.change("- NetworkAttachmentDefinition ns/net")
		b.wantProblem("when the address is free", "")
		wantRouters(b, 1)
	}, overlayNAD)
}

// TestOverlayBesideOVNKubernetes checks the keys by which ovnkube-controller decides to delete a switch at its start.
func TestOverlayBesideOVNKubernetes(t *testing.T) {
	beside := &bench{configure: func(cfg *Config, _ *memory) { cfg.PluginType = "ovn-dhcp" }}
	beside.run(t, func(b *bench) {
		b.wantOverlayAnd("at the start")
		for _, s := range b.db.All().Switches {
			network := s.ExternalIDs["k8s.ovn.org/network"]
			if len(s.OtherConfig) > 0 && network == "" {
				t.Errorf("switch %s would count as that of a deleted node", s.Name)
			}
			if network == "net" || s.ExternalIDs["k8s.ovn.org/topology"] != "" {
				t.Errorf("switch %s would count as that of a stale network: %v", s.Name, s.ExternalIDs)
			}
		}
	}, strings.Replace(overlayNAD, DefaultPluginType, "ovn-dhcp", 1))
}

func TestSubnetOnlyGrowsWithPods(t *testing.T) {
	startBench(t, func(b *bench) {
		synctest.Wait()
		for _, subnet := range []string{"192.0.3.0/24", "192.0.2.0/25", "192.0.0.0/16"} {
			b.m.set(t, strings.Replace(overlayNAD, "192.0.2.0/24", subnet, 1))
			b.wantProblem("with "+subnet, "can't change subnets from 192.0.2.0/24 to "+subnet)
			b.wantPort("with "+subnet, mac1+" 192.0.2.7", mac1+" 192.0.2.7")
		}
		b.m.set(t, strings.Replace(overlayNAD, "192.0.2.0/24", "192.0.2.0/23", 1))
		b.wantProblem("with a larger subnet", "")
		b.m.set(t, strings.Replace(overlayNAD, "192.0.2.0/24", "192.0.3.0/24", 1))
		b.change("- Pod ns/p1")
		b.wantProblem("without pods", "")
		if rows := b.db.String(); !strings.Contains(rows, `networks = "192.0.3.1/24"`) {
			t.Errorf("the router is not in the new subnet:\n%s", rows)
		}
	}, overlayNAD, fixture.Pod("p1", mac1, "192.0.2.7/24"))
}

func TestRelayAddressOfPod(t *testing.T) {
	blue := strings.NewReplacer(`name: net`, `name: blue`, `"net"`, `"blue","physicalNetworkName":"net"`, `ns/net`, `ns/blue`, `"vlanID":7,`, ``).Replace(overlayNAD)
	pod := fixture.Pod("p1", mac1, "10.1.0.50/24")
	startBench(t, func(b *bench) {
		synctest.Wait()
		b.m.set(t, blue)
		b.wantProblem("while a pod has the address", `10.1.0.50 is in use on physical network "net", untagged, by pod ns/p1`)
		b.change("- Pod ns/p1")
		b.wantProblem("when it is free", "")
		b.m.set(t, pod)
		b.wantProblem("when the router was first", "")
	}, fixture.NAD, pod)
}

func (s *southboundFake) ForgetStaleNeighbor(_ context.Context, routerPort string, ip netip.Addr, before time.Time) error {
	s.do(func() {
		if routerPort == topology.Layer2("net").RouterToUplink() && ip.String() == "10.1.0.1" && s.nextHopConfirmed.Before(before) {
			s.nextHopConfirmed = time.Time{}
		}
	})
	return nil
}

// probedPod returns the n-th pod, which is unreachable for a reason unless that is empty.
func probedPod(n int, reason string) string {
	fields := `"dhcp":{"reachability":{"verdict":"reachable"}},`
	if reason != "" {
		fields = `"dhcp":{"reachability":{"verdict":"unreachable"}},"node_problems":{"problems":[{"reason":"` + reason + `"}]},`
	}
	pod := fixture.Pod(fmt.Sprint("p", n), fmt.Sprint("0a:00:00:00:00:0", n), fmt.Sprintf("192.0.2.1%d/24", n))
	return strings.Replace(pod, `"ipam_mode"`, fields+`"ipam_mode"`, 1)
}

func TestRouterForgetsOnlySilentNextHop(t *testing.T) {
	// OVN derives these times from the router's lowest threshold.
	const confirmsFor, confirmsEvery = 32 * time.Second, 24 * time.Second
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		isKeptFor := func(d time.Duration) (isKept bool) {
			s.do(func() { s.nextHopConfirmed = time.Now() })
			time.Sleep(d)
			s.do(func() { isKept = !s.nextHopConfirmed.IsZero() })
			return isKept
		}
		b.wantRouterWith("at first", "/32:32;")
		for _, reasons := range [][2]string{{"", ""}, {podevent.LargePacketsLost, podevent.LargePacketsLost}, {"", podevent.SiteUnreachable}} {
			b.change(probedPod(1, reasons[0]))
			b.change(probedPod(2, reasons[1]))
			if !isKeptFor(5 * time.Minute) {
				b.t.Errorf("with the problems %q, the router has forgotten a next hop that works", reasons)
			}
		}
		b.change(probedPod(1, podevent.SiteUnreachable))
		for range 10 {
			if !isKeptFor(confirmsEvery) {
				b.t.Fatal("the router has forgotten a next hop that answers other zones")
			}
		}
		if isKeptFor(time.Minute - confirmsFor) {
			b.t.Error("the router still has the MAC address a minute after the next hop's last packet")
		}
	}, overlayNAD)
}

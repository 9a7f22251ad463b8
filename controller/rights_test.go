// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// clientYAML is fixture.Pod with a DHCP client identifier and the state of its lease.
func clientYAML(name, mac, address, id, state string) string {
	dhcp := fmt.Sprintf(`"dhcp":{"state":%q,"client_id":%q},"ipam_mode"`, state, id)
	return strings.Replace(fixture.Pod(name, mac, address), `"ipam_mode"`, dhcp, 1)
}

// TestClientIdentifier checks that only one port of a network has a client identifier, which is no proof of identity.
func TestClientIdentifier(t *testing.T) {
	const other, victim = "0a:00:00:00:00:02", "76696374696d"
	const mallory = "ns.net_ns_a" // sorts before p1, which decides between pods of the same age
	for name, tt := range map[string]struct{ first, second string }{
		"of its own":            {clientYAML("p1", mac1, "192.0.2.1/24", victim, podnet.StateBound), clientYAML("a", other, "", victim, "")},
		"of its own, lost":      {clientYAML("p1", mac1, "", victim, podnet.StateLost), clientYAML("a", other, "", victim, "")},
		"in capitals":           {clientYAML("p1", mac1, "192.0.2.1/24", victim, podnet.StateBound), clientYAML("a", other, "", strings.ToUpper(victim), "")},
		"that is the default":   {fixture.Pod("p1", mac1, "192.0.2.1/24"), clientYAML("a", other, "", "010a0000000001", "")},
		"as the default itself": {clientYAML("p1", mac1, "192.0.2.1/24", "010a0000000002", podnet.StateBound), fixture.Pod("a", other, "")},
	} {
		t.Run(name, func(t *testing.T) {
			startBench(t, func(b *bench) {
				b.m.set(t, tt.second)
				b.wantNetworkAnd("with two pods", port1)
				b.wantProblem("with two pods", "Pod ns/a: "+podevent.DHCPClientIDInUse)
				b.wantProblem("with two pods", "by pod ns/p1")
				b.stop()
				b.start()
				b.wantNetworkAnd("after a restart", port1)
				b.db.setUp(t, port1, false)
				b.m.remove(object.KindPod, "ns/p1")
				b.wantNetworkAnd("when the first is gone", mallory)
				b.wantProblem("when the first is gone", "")
			}, fixture.NAD, tt.first)
		})
	}
}

// TestGuestWithAnothersIdentifier checks that a guest gains no address by sending another pod's client identifier,
// which nothing can prevent. That also holds while the other pod restarts.
func TestGuestWithAnothersIdentifier(t *testing.T) {
	const address = "192.0.2.1/24"
	mallory := strings.Replace(clientYAML("a", "0a:00:00:00:00:02", address, "010a0000000001", podnet.StateBound),
		"metadata:", "metadata:\n  labels: {vm.kubevirt.io/name: a}", 1)
	startBench(t, func(b *bench) {
		check := func(when, victims string) {
			t.Helper()
			synctest.Wait()
			b.wantProblem(when, "Pod ns/a: "+podevent.DHCPClientIDInUse)
			if p := b.port(when, "ns.net_ns_a"); p.Addresses[0] != "0a:00:00:00:00:02" || p.PortSecurity[0] != "0a:00:00:00:00:02 0.0.0.0/0" {
				t.Errorf("%s the guest has %q, %q", when, p.Addresses, p.PortSecurity)
			}
			if p := b.port(when, port1); p.Addresses[0] != victims {
				t.Errorf("%s the other one has %q, want %q", when, p.Addresses, victims)
			}
		}
		b.m.set(t, mallory)
		check("while the other one has it", mac1+" 192.0.2.1")
		for _, again := range []string{"another sandbox", "another pod"} {
			if again == "another pod" {
				b.m.remove(object.KindPod, "ns/p1")
				time.Sleep(time.Hour)
			}
			b.m.set(t, fixture.Pod("p1", mac1, ""))
			check("at the ADD of "+again, mac1)
			b.m.set(t, fixture.Pod("p1", mac1, address))
			check("with "+again, mac1+" 192.0.2.1")
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, address))
}

// TestMigratingGuestKeepsItsAddress checks that a virtual machine keeps its address when it migrates, even if another
// pod asked for the address before the target existed.
func TestMigratingGuestKeepsItsAddress(t *testing.T) {
	const other = "0a:00:00:00:00:02"
	guest := func(name, vm, mac, more string) string {
		pod := strings.Replace(clientYAML(name, mac, "192.0.2.1/24", "", podnet.StateBound), "metadata:", "metadata:\n  labels: {vm.kubevirt.io/name: "+vm+more+"}", 1)
		return pod
	}
	target := guest("p2", "vm", mac1, ", kubevirt.io/migrationJobUID: job")
	startBench(t, func(b *bench) {
		b.db.setUp(t, port1, true)
		b.m.set(t, guest("a", "a", other, "")) // sorts before p2, which decides between pods of the same age
		b.m.set(t, target)
		b.m.set(t, strings.Replace(target, `"ipam_mode"`, `"migration":{"arrived":true},"ipam_mode"`, 1))
		synctest.Wait()
		for port, want := range map[string]string{"ns.net_ns_p2": mac1 + " 192.0.2.1", "ns.net_ns_a": other} {
			if p := b.port("when the guest has migrated", port); len(p.Addresses) != 1 || p.Addresses[0] != want {
				t.Errorf("%s has %q, want %q", port, p.Addresses, want)
			}
		}
	}, fixture.NAD, guest("p1", "vm", mac1, ""))
}

func nodeYAML(name, ready string) string {
	return fmt.Sprintf("kind: Node\nmetadata: {name: %s}\nstatus: {conditions: [{type: MemoryPressure, status: Unknown}, {type: Ready, status: %q}]}\n", name, ready)
}

// TestDeadNode checks that a dead node's pod yields its addresses when it is being deleted or its lease has ended.
func TestDeadNode(t *testing.T) {
	const replacement, other = "ns.net_ns_p2", "0a:00:00:00:00:02"
	nad := strings.Replace(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"auto"`, 1)
	podWith := func(name, mac, address string) string {
		return strings.Replace(fixture.Pod(name, mac, address), `"ipam_mode"`, `"dhcp":{"ipv6":true},"ipam_mode"`, 1)
	}
	leaving := func(pod string) string {
		return strings.Replace(pod, "metadata:", "metadata:\n  deletionTimestamp: \"2026-01-01T00:00:00Z\"", 1)
	}
	ending := func(pod string, at time.Time) string {
		return strings.Replace(pod, `"dhcp":{`, fmt.Sprintf(`"dhcp":{"state":"bound","expires":%q,`, at.UTC().Format(time.RFC3339)), 1)
	}
	onOther := func(pod string) string { return strings.Replace(pod, "nodeName: n1", "nodeName: n2", 1) }
	for name, tt := range map[string]struct{ first, mac, second string }{
		"MAC address":  {"192.0.2.1/24", mac1, "192.0.2.2/24"},
		"address":      {"192.0.2.1/24", other, "192.0.2.1/24"},
		"IPv6 address": {"2001:db8::1/64", other, "2001:db8::1/64"},
	} {
		stranded, second := podWith("p1", mac1, tt.first), onOther(podWith("p2", tt.mac, tt.second))
		has := func(b *bench) string {
			synctest.Wait()
			var ports []string
			b.db.do(func() {
				for _, p := range b.db.rows.Ports {
					claimed := strings.HasPrefix(p.Addresses[0], mac1)
					if tt.mac == other {
						claimed = strings.HasSuffix(p.Addresses[0], " "+netip.MustParsePrefix(tt.first).Addr().String())
					}
					if claimed {
						ports = append(ports, p.Name)
					}
				}
			})
			return strings.Join(ports, " ")
		}
		want := func(b *bench, when, port string) {
			b.t.Helper()
			if got := has(b); got != port {
				b.t.Errorf("%s: %q has it, want %q", when, got, port)
			}
		}
		t.Run(name+", given up", func(t *testing.T) {
			startBench(t, func(b *bench) {
				b.db.setUp(t, port1, true)
				b.m.set(t, second)
				want(b, "with a node that lives", port1)
				b.m.set(t, leaving(stranded))
				want(b, "while the pod ends", port1)
				b.m.set(t, nodeYAML("n1", "Unknown"))
				want(b, "when its node is dead", replacement)
				b.stop()
				b.start()
				want(b, "after a restart", replacement)
			}, nad, nodeYAML("n1", "True"), nodeYAML("n2", "True"), stranded)
		})
		t.Run(name+", lease ended", func(t *testing.T) {
			startBench(t, func(b *bench) {
				b.m.set(t, ending(stranded, time.Now().Add(time.Hour)))
				b.db.setUp(t, port1, true)
				b.m.set(t, second)
				b.m.set(t, nodeYAML("n1", "Unknown"))
				want(b, "while its lease lasts", port1)
				time.Sleep(time.Hour + time.Second)
				if name == "MAC address" {
					// The pod may still run and have renewed its lease.
					want(b, "when its lease may have ended", port1)
					return
				}
				want(b, "when its lease has ended", replacement)
			}, nad, nodeYAML("n1", "True"), nodeYAML("n2", "True"), stranded)
		})
		t.Run(name+", on a node that lives", func(t *testing.T) {
			startBench(t, func(b *bench) {
				b.m.set(t, ending(stranded, time.Now().Add(time.Hour)))
				b.db.setUp(t, port1, true)
				b.m.set(t, second)
				time.Sleep(10 * time.Hour) // renewals don't change the annotation
				want(b, "after many renewals", port1)
			}, nad, nodeYAML("n1", "True"), nodeYAML("n2", "True"), stranded)
		})
	}
}

// TestNetworkIsWhatItsPodsUse checks that only the NADs that pods use can change a network. Another NAD can't, even
// if it agrees at first.
func TestNetworkIsWhatItsPodsUse(t *testing.T) {
	nad := func(name, more string) string {
		return strings.NewReplacer("name: net", "name: "+name, "ns/net", "ns/"+name, `"topology"`, more+`"topology"`).Replace(fixture.NAD)
	}
	const vlan, servers = `"vlanID":77,`, `"allowDHCPServer":true,`
	startBench(t, func(b *bench) {
		b.db.setUp(t, port1, true)
		before := b.db.String()
		same := func(when string) {
			t.Helper()
			synctest.Wait()
			if got := b.db.String(); got != before {
				t.Errorf("%s the rows have changed:\n%s", when, got)
			}
		}
		b.m.remove(object.KindNAD, "ns/net")
		same("without the NAD")
		for _, change := range []string{vlan, servers} {
			b.m.set(t, nad("other", change))
			same("when another one is changed by " + change)
			b.wantProblem("then", "NetworkAttachmentDefinition ns/other: "+podevent.ConflictingNetworkConfig)
		}
		b.m.set(t, fixture.NAD)
		same("with the NAD again")
		b.m.set(t, nad("net", vlan))
		synctest.Wait()
		if got := b.db.String(); !strings.Contains(got, "tag_request = 77") {
			t.Errorf("the NAD of all pods can't move them:\n%s", got)
		}
	}, fixture.NAD, nad("other", ""), fixture.Pod("p1", mac1, "192.0.2.1/24"))

	// A refused NAD can't change the network, even if pods wait for it.
	startBench(t, func(b *bench) {
		b.m.set(t, nad("other", vlan))
		b.m.set(t, strings.ReplaceAll(fixture.Pod("waits", "0a:00:00:00:00:02", ""), "ns/net", "ns/other"))
		b.db.setUp(t, port1, false)
		b.m.remove(object.KindPod, "ns/p1")
		b.m.set(t, fixture.Pod("p1", mac1, "192.0.2.1/24"))
		synctest.Wait()
		if got := b.db.String(); strings.Contains(got, "tag_request") || !strings.Contains(got, port1) {
			t.Errorf("after the only pod was made again:\n%s", got)
		}
		b.m.set(t, nad("net", servers))
		b.wantProblem("when the owner changes the network", "NetworkAttachmentDefinition ns/other: "+podevent.ConflictingNetworkConfig)
		b.wantNetworkAnd("when the owner changes the network", port1)
		if got := b.db.String(); strings.Contains(got, "dhcpServerGuard") {
			t.Errorf("the owner can't change the network:\n%s", got)
		}
	}, fixture.NAD, fixture.Pod("p1", mac1, "192.0.2.1/24"))

	// If pods use two NADs, both must agree on a change.
	second := strings.ReplaceAll(fixture.Pod("p2", "0a:00:00:00:00:02", "192.0.2.2/24"), "ns/net", "ns/other")
	startBench(t, func(b *bench) {
		b.db.setUp(t, port1, true)
		b.m.set(t, nad("net", vlan))
		synctest.Wait()
		if got := b.db.String(); strings.Contains(got, "tag_request") {
			t.Errorf("one of two NADs has moved the pods of both:\n%s", got)
		}
		b.wantProblem("until they agree", "NetworkAttachmentDefinition ns/net: "+podevent.ConflictingNetworkConfig)
		b.m.set(t, nad("other", vlan))
		b.wantProblem("when they agree", "")
		if got := b.db.String(); !strings.Contains(got, "tag_request = 77") {
			t.Errorf("both NADs can't move the pods:\n%s", got)
		}
	}, fixture.NAD, nad("other", ""), fixture.Pod("p1", mac1, "192.0.2.1/24"), second)
}

// TestSwitchIPv4Off has the owners of two NADs of a network switch IPv4 off, one after the other, while their pods run.
func TestSwitchIPv4Off(t *testing.T) {
	inOther := strings.NewReplacer("namespace: ns", "namespace: other", "ns/net", "other/net").Replace
	off := strings.Replace(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv4":"off","ipv6":"auto"`, 1)
	startBench(t, func(b *bench) {
		b.db.setUp(t, port1, true)
		before := b.db.String()
		b.m.set(t, off)
		b.wantProblem("until they agree", "NetworkAttachmentDefinition ns/net: "+podevent.ConflictingNetworkConfig)
		if got := b.db.String(); got != before || !strings.Contains(got, "192.0.2.2") {
			t.Errorf("one of two NADs has changed the rows:\n%s", got)
		}
		b.m.set(t, inOther(off))
		b.wantProblem("when they agree", "Pod ns/p1: "+podevent.IPFamilyTurnedOff)
		b.wantProblem("when they agree", "Pod other/p2: "+podevent.IPFamilyTurnedOff)
		if got := b.m.reported(); strings.Count(got, "\n") != 2 {
			t.Errorf("there are further problems when they agree:\n%s", got)
		}
		if got := b.db.String(); strings.Contains(got, "192.0.2.") {
			t.Errorf("a port has kept its IPv4 address:\n%s", got)
		}
	}, fixture.NAD, inOther(fixture.NAD), fixture.Pod("p1", mac1, "192.0.2.1/24"), inOther(fixture.Pod("p2", "0a:00:00:00:00:02", "192.0.2.2/24")))
}

// TestListOfPlugins checks that a NAD with a list of plugins is served.
func TestListOfPlugins(t *testing.T) {
	list := `
kind: NetworkAttachmentDefinition
metadata: {namespace: ns, name: net}
spec:
  config: '{"cniVersion":"1.0.0","name":"net","plugins":[{"type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/net","topology":"localnet","ipam":{"type":"dhcp"}},{"type":"tuning"}]}'
`
	startBench(t, func(b *bench) { b.wantNetworkAnd("with a list", port1) }, list, fixture.Pod("p1", mac1, ""))
}

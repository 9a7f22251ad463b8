// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	plainNode = "{kind: Node, metadata: {name: n1}}"
	heldByN2  = "node n2 has it"
	otherMAC  = "02:00:00:00:00:99"
)

// publishingNode returns node n2 with one interface on the physical network of fixture.NAD.
func publishingNode(mac, ip string, vlan int) string {
	return fmt.Sprintf(`{kind: Node, metadata: {name: n2, annotations: {ovn-dhcp-ipam/node-addresses:
  '[{"mac":%q,"ips":[%q],"vlan":%d,"physicalNetworks":["net"]}]'}}}`, mac, ip, vlan)
}

// gatewayNode is publishingNode for a node that only OVN-Kubernetes describes.
func gatewayNode(mac, ip string, vlan int) string {
	return fmt.Sprintf(`{kind: Node, metadata: {name: n2, annotations: {k8s.ovn.org/l3-gateway-config:
  '{"default":{"mode":"shared","mac-address":%q,"ip-addresses":[%q],"vlan-id":"%d"}}'}}}`, strings.ToUpper(mac), ip, vlan)
}

func TestNodeOutranksRunningPod(t *testing.T) {
	for name, node := range map[string]func(string, string, int) string{"plain OVN": publishingNode, "OVN-Kubernetes": gatewayNode} {
		for _, zone := range []string{"", "n1"} {
			t.Run(name+" "+zone, func(t *testing.T) {
				startBenchInZone(t, zone, func(b *bench) {
					own := mac1 + " 192.0.2.1"
					b.wantPort("at first", own, own)
					b.change(node(otherMAC, "192.0.2.1/24", 7))
					b.wantPort("beside a node on another VLAN", own, own)
					b.wantProblem("beside a node on another VLAN", "")
					b.change(node(otherMAC, "192.0.2.1/24", 0))
					b.wantPort("with the node's IP address", mac1, mac1+" 0.0.0.0")
					b.wantProblem("with the node's IP address", heldByN2)
					b.change(node(mac1, "192.0.2.2/24", 7))
					b.wantNetworkAnd("with the node's MAC address")
					b.wantProblem("with the node's MAC address", podevent.MACAddressInUse)
					b.change("- Node /n2")
					b.wantPort("without the node", own, own)
				}, fixture.NAD, plainNode, fixture.Pod("p1", mac1, "192.0.2.1/24"))
			})
		}
	}
}

func TestNodeAddressIsNotGranted(t *testing.T) {
	for name, c := range map[string]struct{ request, mac, ip string }{
		"static":      {asksOwn, otherMAC, "192.0.2.10/24"},
		"static IPv6": {`"ip_addresses":[],"static":{"addresses":["2001:db8::10"]}`, otherMAC, "2001:db8::10/64"},
		"virtual IP":  {asksVirtual, otherMAC, "192.0.2.10/24"},
		"virtual MAC": {`"ip_addresses":[],` + asksVirtualMAC, virtualMAC, "192.0.2.2/24"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, virtualMACGrants, func(b *bench) {
				b.wantAnswer("ns", "p1", heldByN2)
			}, fixture.NAD, plainNode, publishingNode(c.mac, c.ip, 0), entryPod("ns", 1, c.request))
		})
	}
}

func TestLaterNodeTakesAddressFromPort(t *testing.T) {
	dualStack := strings.Replace(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"slaac"`, 1)
	withDHCP := func(fields, more string) string {
		return strings.Replace(entryPod("ns", 1, fields), `"broadcast":true`, `"state":"bound",`+more, 1)
	}
	for name, c := range map[string]struct{ pod, mac, ip, lost string }{
		"static":            {withDHCP(hasOwn, `"ipv6":true`), otherMAC, "192.0.2.10/24", "192.0.2.10"},
		"virtual IP":        {entryPod("ns", 1, hasVirtual), otherMAC, "192.0.2.10/24", "192.0.2.10"},
		"virtual MAC":       {entryPod("ns", 1, hasVirtualMAC), virtualMAC, "192.0.2.2/24", virtualMAC},
		"IPv6":              {withDHCP(`"ip_addresses":["2001:db8::77/64"]`, `"ipv6":true`), otherMAC, "2001:db8::77/64", "2001:db8::77"},
		"link-local":        {asGuest(withDHCP(`"ip_addresses":["fe80::77/64"]`, `"ipv6":true`), ""), otherMAC, "fe80::77/64", "fe80::77"},
		"client identifier": {asGuest(withDHCP(hasLease, `"client_id":"01020000000099"`), ""), otherMAC, "192.0.2.2/24", "192.0.2.10"},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, virtualMACGrants, func(b *bench) {
				has := func() bool {
					port := b.port("with or without the node", port1)
					return strings.Contains(fmt.Sprint(port.Addresses, port.PortSecurity), c.lost)
				}
				if !has() {
					b.t.Fatalf("the port lacks %s before the node joins: %s", c.lost, b.m.reported())
				}
				b.change(publishingNode(c.mac, c.ip, 0))
				if has() {
					b.t.Errorf("the port keeps %s", c.lost)
				}
				b.wantProblem("with the node", heldByN2)
			}, dualStack, plainNode, c.pod)
		})
	}
}

func TestStationWithNodeAddress(t *testing.T) {
	withRanges(t, stationGrants, func(b *bench) {
		listStations(b.t, b.m, "p1", station(stationA, podnet.StateBound, 21), station(stationB, podnet.StateBound, 22))
		b.change(publishingNode(stationA, "192.0.2.22/24", 0))
		b.wantStations("with the node", "p1", stationB+" 0.0.0.0")
		admission := admissionOf(b.t, b.m, "p1")
		if why := admission.Rejection(stationA); !strings.Contains(why, heldByN2) {
			b.t.Errorf("the station's rejection is %q", why)
		}
	}, fixture.NAD, plainNode, hypervisorPod(1))
}

func TestNodeAddressIsNotAdopted(t *testing.T) {
	withRanges(t, openRange(""), func(b *bench) {
		guest := b.startAdopter("ns", 1)
		guest.claim(10)
		guest.wantRejected(heldByN2)
	}, fixture.NAD, plainNode, publishingNode(otherMAC, "192.0.2.10/24", 0))
}

// TestNodeAddressIsNotLearned has a node whose NIC may be on the guest's VLAN, through an access port of the site's switch.
func TestNodeAddressIsNotLearned(t *testing.T) {
	tagged := strings.Replace(fixture.LearningNAD, `"topology"`, `"vlanID":7,"topology"`, 1)
	startWithSouthbound(t, func(b *bench, s *southboundFake) {
		wantSets := func(want int) {
			b.t.Helper()
			synctest.Wait()
			if got := setsWith(b.db, "192.0.2.9"); got != want {
				b.t.Errorf("%d address sets have the node's address, want %d", got, want)
			}
		}
		wantSets(0)
		b.change("{kind: Node, metadata: {name: n2}, status: {addresses: [{type: InternalIP, address: 192.0.2.9}]}}")
		wantSets(1)
		s.observe(b, fixture.MACBinding(1, "192.0.2.9"))
		b.wantProblem("after the guest's ARP", heldByN2)
		b.wantPort("after the guest's ARP", mac1+" 192.0.2.1", mac1+" 0.0.0.0/0")
		b.change(publishingNode(otherMAC, "192.0.2.9/24", 0))
		wantSets(0)
	}, tagged, plainNode, fixture.VM("p1", mac1, "192.0.2.1/24", podnet.StateOpen))
}

func TestRouterDoesNotForwardNodeSubnet(t *testing.T) {
	withRanges(t, strings.Replace(routerGrants, "0.0.0.0/0", "198.51.0.0/16", 1), func(b *bench) {
		for vlan, want := range []bool{false, true} {
			b.change(publishingNode(otherMAC, "198.51.100.2/24", vlan))
			got := slices.ContainsFunc(allowedSources(b.port("with the node", port1)), netip.MustParsePrefix("198.51.100.2/32").Overlaps)
			if !want {
				b.wantProblem("with the node", "can't forward from 198.51.100.0/24")
			}
			if got != want {
				b.t.Errorf("the router may send from a node's address on VLAN %d: %v, want %v", vlan, got, want)
			}
		}
	}, fixture.NAD, plainNode, asAppliance(fixture.Pod("p1", mac1, "192.0.2.1/24")))
}

func TestLayer2RouterWithNodeAddress(t *testing.T) {
	startBench(t, func(b *bench) {
		b.wantProblem("with the node's address", heldByN2)
		b.wantRows("with the node's address")
	}, overlayNAD, plainNode, publishingNode(otherMAC, "10.1.0.50/24", 7))
}

// generationSource notes the generation of a policy that each report is about.
type generationSource struct {
	*memory
	compiled int64
	reported []int64
}

func (s *generationSource) SetCompiled(_, _, _ string, from *unstructured.Unstructured) {
	s.compiled = from.GetGeneration()
}

func (s *generationSource) Report(_ context.Context, kind, _, _ string, _ map[string]string) error {
	if kind == object.KindPolicy {
		s.reported = append(s.reported, s.compiled)
	}
	return nil
}

func TestPolicyChangesWhileItsRowsAreWritten(t *testing.T) {
	const policy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, ingress: [{ports: [{port: %d}]}]}`
	source := &generationSource{}
	b := &bench{configure: func(cfg *Config, m *memory) {
		source.memory = m
		cfg.Source = source
	}}
	b.run(t, func(b *bench) {
		setPolicy := func(generation int64) {
			for o, u := range fixture.Objects(b.t, fmt.Sprintf(policy, generation)) {
				u.SetGeneration(generation)
				b.m.put(o, u)
			}
		}
		setPolicy(1)
		synctest.Wait()
		b.db.do(func() {
			b.db.made = func() { setPolicy(3) }
		})
		setPolicy(2)
		synctest.Wait()
		if want := []int64{1, 2, 3}; !slices.Equal(source.reported, want) {
			b.t.Errorf("the reports are about the generations %d, want %d", source.reported, want)
		}
	}, fixture.NAD, fixture.Pod("p1", "0a:00:00:00:00:01", "192.0.2.1/24"))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

const (
	testRanges = `
- {network: net, range: 192.0.2.10-192.0.2.19, subnet: 192.0.2.0/24, namespaces: [ns, peer]}
- {network: net, range: "2001:db8::10", subnet: "2001:db8::/64", namespaces: [ns]}`

	asksOwn     = `"ip_addresses":[],"static":{"addresses":["192.0.2.10"]}`
	asksVirtual = `"ip_addresses":[],"static":{"virtual_ips":["192.0.2.10"]}`
	grantedOwn  = `"static":{"addresses":["192.0.2.10"],"grant":{"subnet":"192.0.2.0/24"}}`
	hasOwn      = `"ip_addresses":["192.0.2.10/24"],` + grantedOwn
	hasVirtual  = `"ip_addresses":[],"static":{"virtual_ips":["192.0.2.10"],"grant":{}}`
	hasLease    = `"ip_addresses":["192.0.2.10/24"]`
)

// withRanges runs a test with a controller that has these ranges in its settings.
func withRanges(t *testing.T, ranges string, test func(b *bench), objects ...string) {
	configure := func(cfg *Config, m *memory) {
		cfg.AnnotatePod = m.annotatePod
		cfg.StaticRanges = ranges
	}
	(&bench{configure: configure}).run(t, test, objects...)
}

// entryPod returns the n-th pod, which is younger than those before it, with further fields in its entry.
func entryPod(namespace string, n int, fields string) string {
	return fmt.Sprintf(`
kind: Pod
metadata:
  namespace: %s
  name: p%[2]d
  uid: uid-%[2]d
  creationTimestamp: "2026-01-01T00:00:%02[2]dZ"
  annotations:
    k8s.ovn.org/pod-networks: '{"ns/net":{"mac_address":"0a:00:00:00:00:%02[2]d","ipam_mode":"dhcp","dhcp":{"broadcast":true},%s}}'
spec: {nodeName: n1}
`, namespace, n, fields)
}

// asGuest makes a pod of entryPod that of a virtual machine.
func asGuest(pod, labels string) string {
	return strings.Replace(pod, "  annotations:", "  labels: {vm.kubevirt.io/name: vm"+labels+"}\n  annotations:", 1)
}

// wantAnswer checks that a pod's request is "granted", or refused with a text.
func (b *bench) wantAnswer(namespace, pod, want string) {
	b.t.Helper()
	synctest.Wait()
	e, _, err := podnet.EntryIn(b.m.Pod(namespace, pod).Annotations[podnet.Annotation], "ns/net")
	if err != nil {
		b.t.Fatal(err)
	}
	got := e.Static.Refusal
	if e.Static.Granted() {
		got = "granted"
	}
	if !strings.Contains(got, want) {
		b.t.Errorf("the answer to %s is %q, want %q", pod, got, want)
	}
}

// ownAndVirtual returns an address that is one port's own, and a virtual IP of another workload's port; "" for none.
func (b *bench) ownAndVirtual(derived map[string]nbdb.Rows) string {
	owners, sharers := map[string]string{}, map[string][]string{} // by network and address
	for key, rows := range derived {
		k, _ := rowgroup.Parse(key)
		if !k.IsPort() || len(rows.Ports) == 0 {
			continue
		}
		port := rows.Ports[0]
		workload := cmp.Or(podnet.VMName(b.m.Pod(k.Namespace(), k.Pod())), k.PodName())
		network := port.ExternalIDs[nbdb.NetworkKey] + " "
		for addr := range strings.FieldsSeq(strings.Join(port.Addresses, " ")) {
			owners[network+addr] = workload
		}
		for addr := range strings.FieldsSeq(port.ExternalIDs["ovn-dhcp-ipam/virtual-ips"]) {
			sharers[network+addr] = append(sharers[network+addr], workload)
		}
	}
	for addr, owner := range owners {
		if slices.ContainsFunc(sharers[addr], func(sharer string) bool { return sharer != owner }) {
			return addr
		}
	}
	return ""
}

func TestStaticRequests(t *testing.T) {
	const taken = "192.0.2.10 is in use by pod ns/p2"
	for name, c := range map[string]struct{ holder, namespace, request, want string }{
		"free":                           {`"ip_addresses":[]`, "ns", asksOwn, "granted"},
		"namespace without a range":      {`"ip_addresses":[]`, "stranger", asksOwn, "namespace stranger may not use"},
		"another's static address":       {hasOwn, "peer", asksOwn, taken},
		"granted, but not yet in use":    {`"ip_addresses":[],` + grantedOwn, "peer", asksOwn, taken},
		"leased":                         {hasLease, "ns", asksOwn, taken},
		"a virtual IP as static address": {hasVirtual, "ns", asksOwn, taken},
		"a static address as virtual IP": {hasOwn, "ns", asksVirtual, taken},
		"joins the group":                {hasVirtual, "ns", asksVirtual, "granted"},
		"another namespace's virtual IP": {hasVirtual, "peer", asksVirtual, taken},
	} {
		t.Run(name, func(t *testing.T) {
			withRanges(t, testRanges, func(b *bench) {
				before := b.port("before", "ns.net_ns_p2").PortSecurity[0]
				b.m.set(t, entryPod(c.namespace, 1, c.request))
				b.wantAnswer(c.namespace, "p1", c.want)
				if after := b.port("after", "ns.net_ns_p2").PortSecurity[0]; after != before {
					t.Errorf("the holder's port security was %q, and is %q", before, after)
				}
				want := "0a:00:00:00:00:01 0.0.0.0"
				if c.request == asksVirtual && c.want == "granted" {
					want += " 192.0.2.10"
				}
				if port := b.port("after", "ns.net_"+c.namespace+"_p1"); port.PortSecurity[0] != want || port.Addresses[0] != "0a:00:00:00:00:01" {
					t.Errorf("the new port has %q and port security %q, want %q", port.Addresses, port.PortSecurity, want)
				}
			}, fixture.NAD, entryPod("ns", 2, c.holder))
		})
	}
}

func TestStaticRequestsAtTheSameMoment(t *testing.T) {
	grantedTwice := `"ip_addresses":[],` + grantedOwn
	for _, requests := range [][2]string{
		{asksOwn, asksOwn}, {asksVirtual, asksVirtual}, {asksOwn, asksVirtual}, {asksVirtual, asksOwn},
		{grantedTwice, grantedTwice}, {hasVirtual, hasVirtual},
	} {
		withRanges(t, testRanges, func(b *bench) {
			b.wantAnswer("ns", "p1", "granted")
			b.wantAnswer("peer", "p2", "is in use by pod ns/p1")
		}, fixture.NAD, entryPod("stranger", 0, asksOwn), entryPod("ns", 1, requests[0]), entryPod("peer", 2, requests[1]))
	}
}

// TestRefusedRivalKeepsNobodyOut has an older pod lease an address that is in use, from a pool that overlaps the range.
func TestRefusedRivalKeepsNobodyOut(t *testing.T) {
	withRanges(t, testRanges, func(b *bench) {
		b.m.set(t, entryPod("stranger", 0, hasLease))
		b.m.set(t, entryPod("ns", 1, asksVirtual))
		b.wantAnswer("ns", "p1", "granted")
		b.wantPort("of a new member", mac1, mac1+" 0.0.0.0 192.0.2.10")
	}, fixture.NAD, entryPod("ns", 2, hasVirtual))
	withRanges(t, testRanges, func(b *bench) {
		b.m.set(t, entryPod("stranger", 0, hasLease))
		b.m.set(t, migrationTarget())
		b.wantAnswer("ns", "p2", "granted")
	}, fixture.NAD, staticGuest())
}

func staticGuest() string {
	return asGuest(entryPod("ns", 1, `"dhcp":{"state":"bound","answer":{}},`+hasOwn), "")
}

// migrationTarget returns the pod to which staticGuest migrates.
func migrationTarget() string {
	target := asGuest(entryPod("ns", 2, asksOwn), ", kubevirt.io/migrationJobUID: job")
	return strings.Replace(target, "0a:00:00:00:00:02", mac1, 1)
}

func TestVirtualIPGroupIsLimited(t *testing.T) {
	objects := []string{fixture.NAD}
	for n := range 32 {
		objects = append(objects, entryPod("ns", 1+n, hasVirtual))
	}
	withRanges(t, testRanges, func(b *bench) {
		b.wantProblem("with a full group", "")
		b.m.set(t, entryPod("ns", 33, asksVirtual))
		b.wantAnswer("ns", "p33", "32 pods share")
	}, objects...)
}

// TestStaticAddressOfDeadNode checks that the old port gives the address up before the new pod probes for it. OVN
// would answer in the old pod's name.
func TestStaticAddressOfDeadNode(t *testing.T) {
	old := strings.NewReplacer("n1", "n2", "  annotations:", "  deletionTimestamp: \"2026-01-01T00:00:00Z\"\n  annotations:").Replace(entryPod("ns", 1, hasOwn))
	withRanges(t, testRanges, func(b *bench) {
		b.wantPort("at first", mac1+" 192.0.2.10", mac1+" 192.0.2.10")
		b.m.set(t, entryPod("ns", 2, asksOwn))
		b.wantAnswer("ns", "p2", "granted")
		b.wantPort("after the grant", mac1, mac1+" 0.0.0.0")
	}, fixture.NAD, zonedNode("n2", "z", "Unknown"), old)
}

func TestRangesOfClusterNetwork(t *testing.T) {
	nad := strings.Replace(fixture.NAD, `"name":"net"`, `"name":"cluster_udn_net"`, 1)
	network := func(namespaces string) string {
		return fmt.Sprintf("kind: ClusterUserDefinedNetwork\nmetadata: {name: net, annotations: {ovn-dhcp-ipam/static-ranges: %q}}",
			"[{range: 192.0.2.10, subnet: 192.0.2.0/24, namespaces: "+namespaces+"}]")
	}
	withRanges(t, "", func(b *bench) {
		b.wantProblem("at first", "")
		rows := b.port("at first", port1)
		for want, change := range map[string]func(){
			"namespace ns may not use":  func() { b.m.set(t, network("[peer]")) },
			"namespaces: invalid value": func() { b.m.set(t, network("ns")) },
			"has no static ranges":      func() { b.m.remove(object.KindClusterNetwork, "/net") },
		} {
			change()
			b.wantProblem("after a change of the ranges", want)
			b.wantPort("after a change of the ranges", rows.Addresses[0], rows.PortSecurity[0])
			b.m.set(t, migrationTarget())
			b.wantAnswer("ns", "p2", "granted")
			b.m.remove(object.KindPod, "ns/p2")
			b.m.set(t, entryPod("ns", 3, asksOwn))
			b.wantAnswer("ns", "p3", want)
			b.m.remove(object.KindPod, "ns/p3")
		}
	}, nad, network("[ns]"), staticGuest())
}

func TestLeaseInStaticRangeStays(t *testing.T) {
	withRanges(t, testRanges, func(b *bench) {
		b.wantPort("at first", mac1+" 192.0.2.10", mac1+" 192.0.2.10")
		b.wantProblem("at first", podevent.StaticRangeMismatch)
	}, fixture.NAD, entryPod("ns", 1, hasLease))
}

func TestGuestInStaticRange(t *testing.T) {
	nad := strings.Replace(fixture.NAD, `"type":"dhcp"`, `"type":"dhcp","ipv6":"auto"`, 1)
	guest := asGuest(entryPod("ns", 1, `"dhcp":{"state":"bound","ipv6":true},"ip_addresses":["192.0.2.1/24","2001:db8::10/64"]`), "")
	withRanges(t, testRanges, func(b *bench) {
		b.wantPort("at first", mac1+" 192.0.2.1", mac1+" 192.0.2.1 fe80::800:ff:fe00:1")
		b.wantProblem("at first", podevent.AddressRefused)
		b.m.set(t, entryPod("ns", 2, `"ip_addresses":[],"static":{"virtual_ips":["2001:db8::10"]}`))
		b.wantAnswer("ns", "p2", "granted")
	}, nad, guest)
}

// TestUnusedRangesChangeNoRows compares a network without ranges with one whose ranges are for another network.
func TestUnusedRangesChangeNoRows(t *testing.T) {
	var rows []string
	for _, ranges := range []string{"", strings.ReplaceAll(testRanges, "network: net", "network: other")} {
		withRanges(t, ranges, func(b *bench) {
			rows = append(rows, b.db.String())
		}, fixture.NAD, entryPod("ns", 2, hasLease), fixture.VM("p1", mac1, "192.0.2.11/24", "open"))
	}
	if rows[0] != rows[1] {
		t.Errorf("without ranges:\n%s\nwith another network's:\n%s", rows[0], rows[1])
	}
}

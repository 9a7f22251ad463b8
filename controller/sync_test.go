// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestBatchesLimitNewPorts(t *testing.T) {
	network, set := rowgroup.Network("lan"), rowgroup.AddressSet("lan", "a1")
	keys := map[rowgroup.Key]bool{network: true, set: true}
	existing := map[rowgroup.Key]bool{}
	for i := range 2*maxNewPorts + 1 {
		old := rowgroup.Port("ns/lan", "ns", fmt.Sprint("old", i))
		existing[old] = true
		keys[old] = true
		keys[rowgroup.Port("ns/lan", "ns", fmt.Sprint("new", i))] = true
	}
	got := batches(keys, func(k rowgroup.Key) bool { return existing[k] })
	var sizes []int
	for _, batch := range got {
		sizes = append(sizes, len(batch))
	}
	if want := []int{1, 1 + len(existing) + maxNewPorts, maxNewPorts, 1}; !slices.Equal(sizes, want) {
		t.Fatalf("the batches have %v keys, want %v", sizes, want)
	}
	if got[0][0] != network || !slices.Contains(got[1], set) {
		t.Errorf("the first batch is %v, and the second has the address set: %v", got[0], slices.Contains(got[1], set))
	}
	for _, k := range slices.Concat(got[2:]...) {
		if existing[k] {
			t.Errorf("%s is not changed together with the other existing rows", k)
		}
	}
	left := maps.Clone(keys)
	for _, k := range slices.Concat(got...) {
		delete(left, k)
	}
	if len(left) > 0 {
		t.Errorf("no batch has %v", left)
	}
}

func TestNewTransitSwitchesAreWrittenSingly(t *testing.T) {
	a, b := rowgroup.Transit("a"), rowgroup.Transit("b")
	got := batches(map[rowgroup.Key]bool{a: true, b: true}, func(rowgroup.Key) bool { return false })
	if want := [][]rowgroup.Key{nil, {a}, {b}, nil}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestLaterBatchesKeepMemberships checks that a port is guarded and isolated from the start, even if an earlier
// transaction of the same round has only just freed its MAC address.
func TestLaterBatchesKeepMemberships(t *testing.T) {
	const (
		guests = 20 // so many that some are in the second batch
		deny   = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, policyTypes: [Ingress]}
`
	)
	mac := func(n int) string { return fmt.Sprintf("0a:00:00:00:%02x:%02x", n/256, n%256) }
	has := func(rows nbdb.Rows, set nbdb.AddressSet, member string) bool {
		return slices.ContainsFunc(rows.AddressSets, func(s nbdb.AddressSet) bool { return s.Name == set.Name && s.Addresses.Has(member) })
	}
	objects := []string{fixture.NAD, deny, zonedNode("n1", "z1", "True"), zonedNode("n2", "z2", "True")}
	for n := range guests {
		objects = append(objects, fixture.VM(fmt.Sprint("old", n), mac(n), fmt.Sprintf("192.0.2.%d/24", n+1), podnet.StateBound))
	}
	startBenchInZone(t, "z1", func(b *bench) {
		b.stop()
		for n := range guests {
			b.m.remove(object.KindPod, fmt.Sprint("ns/old", n))
			b.m.set(t, fixture.VM(fmt.Sprint("new", n), mac(n), "", ""))
		}
		for n := range 2 * maxNewPorts {
			b.m.set(t, strings.Replace(fixture.Pod(fmt.Sprint("far", n), mac(guests+n), ""), "n1", "n2", 1))
		}
		isolated := guard.DenyGroup("ns", policy.Ingress).Name
		b.db.made = func() {
			for _, p := range b.db.rows.Ports {
				if !strings.Contains(p.Name, "_new") {
					continue
				}
				if !has(b.db.rows, guard.OpenGuests(), p.Addresses[0]) {
					t.Errorf("port %s is open without the guard", p.Name)
				}
				if !slices.ContainsFunc(b.db.rows.PortGroups, func(g nbdb.PortGroup) bool { return g.Name == isolated && g.Ports.Has(p.Name) }) {
					t.Errorf("port %s is not isolated", p.Name)
				}
			}
		}
		b.start()
		for n := range guests {
			b.port("in the end", fmt.Sprint("ns.net_ns_new", n))
		}
	}, objects...)
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/grants"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/adopted"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

func stateWithNetwork(t *testing.T, records map[string]*adopted.Record) *State {
	st := New(Options{PluginType: "ovn-k8s-cni-overlay"})
	for o, from := range fixture.Objects(t, fixture.NAD) {
		st.SetNAD(o, from)
	}
	st.SetAdoptions(records)
	return st
}

// grantObject returns the grant gN on the network of fixture.NAD.
func grantObject(t *testing.T, n int, spec, status string) (grant *unstructured.Unstructured) {
	const format = "{kind: NetworkGrant, metadata: {name: g%d, uid: g%[1]d}, spec: {network: {name: net}, %s}, status: {%s}}"
	for _, from := range fixture.Objects(t, fmt.Sprintf(format, n, spec, status)) {
		grant = from
	}
	return grant
}

// TestCostOfEditingOneGrant compares allocations and derived ports, which a busy machine doesn't change.
func TestCostOfEditingOneGrant(t *testing.T) {
	few := allocationsToEditGrant(t, 20)
	many := allocationsToEditGrant(t, 200)
	if many > 1.2*few {
		t.Errorf("an edit takes %v allocations among 20 grants, but %v among 200", few, many)
	}
}

// allocationsToEditGrant gives each of some tenants a grant, a pod with a static address, and a VM with a lease.
func allocationsToEditGrant(t *testing.T, tenants int) float64 {
	st := stateWithNetwork(t, nil)
	grant := func(n, size int) *unstructured.Unstructured {
		return grantObject(t, n, fmt.Sprintf("namespaces: [t%d], ranges: [{addresses: 10.1.%[1]d.1-10.1.%[1]d.%d, subnet: 10.0.0.0/8, gateway: 10.0.0.1}]", n, size), "")
	}
	for n := range tenants {
		st.SetGrant(fmt.Sprint("g", n), grant(n, 10))
		static := fmt.Sprintf(`"static":{"addresses":["10.1.%d.1"],"grant":{"subnet":"10.0.0.0/8"}},"ipam_mode"`, n)
		pods := strings.Replace(fixture.Pod("p", fmt.Sprintf("0a:00:00:00:01:%02x", n), fmt.Sprintf("10.1.%d.1/8", n)), `"ipam_mode"`, static, 1) +
			"\n---\n" + fixture.VM("vm", fmt.Sprintf("0a:00:00:00:02:%02x", n), fmt.Sprintf("10.2.%d.1/8", n), podnet.StateBound)
		for o, from := range fixture.Objects(t, strings.ReplaceAll(pods, "namespace: ns", fmt.Sprint("namespace: t", n))) {
			st.SetPod(o, fixture.Typed[corev1.Pod](from))
		}
	}
	derivePorts := func() (ports int) {
		st.UpdateRanges()
		keys := map[rowgroup.Key]bool{}
		st.DeriveDue(keys)
		for k := range keys {
			if k.IsPort() {
				st.in.Derivations.Run(k, func() { st.podPorts.DesiredPort(k) })
				ports++
			}
		}
		return ports
	}
	if got := derivePorts(); got != 2*tenants {
		t.Fatalf("%d ports are derived at first, want %d", got, 2*tenants)
	}
	derivePorts()
	size := 10
	return testing.AllocsPerRun(5, func() {
		size++
		st.SetGrant("g5", grant(5, size))
		if got := derivePorts(); got < 1 || got > 2 {
			t.Fatalf("%d ports are derived after an edit, want only those of its namespace", got)
		}
		if got := st.TakeGrantStatusChanges()["g5"].Free; got != int64(size-1) {
			t.Fatalf("%d addresses are free, want %d", got, size-1)
		}
	})
}

// randomGrant returns one of a few grants that often overlap and conflict.
func randomGrant(t *testing.T, r *rand.Rand, n int) *unstructured.Unstructured {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	first := 1 + 4*r.IntN(12)
	spec := fmt.Sprintf("namespaces: [%s], ranges: [{addresses: 10.0.0.%d-10.0.0.%d, subnet: 10.0.0.0/%s, gateway: 10.0.0.%s}], adoption: {enabled: %s}, privileges: {%s}",
		pick("a", "b", "c", "a, b"), first, first+r.IntN(16), pick("24", "24", "24", "26"), pick("1", "1", "1", "21", "41"), pick("true", "false"),
		pick("", "", "", "roles: [Gateway]", "virtualMACs: ['00:00:5e:00:01:01']", "routedPrefixes: [0.0.0.0/0]"))
	return grantObject(t, n, spec, pick("", "network: net, conditions: [{type: Ready, status: 'True'}]"))
}

// rangeQuestions returns what ports ask about the ranges, each under the key of a derivation.
func rangeQuestions() map[rowgroup.Key]func(*grants.Ranges) string {
	questions := map[rowgroup.Key]func(*grants.Ranges) string{}
	for host := byte(1); host < 64; host += 10 {
		a := netip.AddrFrom4([4]byte{10, 0, 0, host})
		questions[rowgroup.Network(a.String())] = func(s *grants.Ranges) string {
			return fmt.Sprint(s.ForAddress("net", a).ContainsValid(a), s.IsReservedOnSegment("net", a), s.IsOpen("net", a))
		}
		for _, namespace := range []string{"a", "b"} {
			questions[rowgroup.Network(namespace+" adopts "+a.String())] = func(s *grants.Ranges) string {
				ranges := s.ForNamespace("net", namespace).ForGateway(namespace)
				from, err := ranges.Adoptable(namespace, a)
				return fmt.Sprint(from, err, ranges.AnyOpen(), ranges.OpenTo(namespace))
			}
			questions[rowgroup.Network(namespace+" requests "+a.String())] = func(s *grants.Ranges) string {
				grant, err := s.GrantRequest("net", namespace, &podnet.Static{Virtual: []netip.Addr{a}, Appliance: &podnet.Appliance{All: true}})
				if err != nil {
					return err.Error()
				}
				return fmt.Sprint(*grant.Appliance)
			}
		}
	}
	return questions
}

// TestEditedGrantsEqualFreshOnes checks that no verdict, status or answer to a port stays stale after an edit.
func TestEditedGrantsEqualFreshOnes(t *testing.T) {
	r := rand.New(rand.NewPCG(seed.FromEnv(t), 0))
	records := map[string]*adopted.Record{}
	for _, a := range []string{"10.0.0.9", "10.0.0.21", "10.0.0.45"} {
		records[a] = &adopted.Record{Holder: adopted.Holder{Network: "net", Namespace: "a", MAC: a}, Addr: netip.MustParseAddr(a)}
	}
	st := stateWithNetwork(t, records)
	grants := map[string]*unstructured.Unstructured{}
	questions := rangeQuestions()
	answers := map[rowgroup.Key]string{}
	statuses := map[types.UID]*v1alpha1.NetworkGrantStatus{}
	for step := range 600 {
		for range 1 + r.IntN(2) {
			n := r.IntN(7)
			name := fmt.Sprint("g", n)
			delete(grants, name)
			if r.IntN(4) > 0 {
				grants[name] = randomGrant(t, r, n)
			}
			st.SetGrant(name, grants[name])
		}
		st.UpdateRanges()
		fresh := stateWithNetwork(t, records)
		for name, grant := range grants {
			fresh.SetGrant(name, grant)
		}
		fresh.UpdateRanges()
		maps.Copy(statuses, st.TakeGrantStatusChanges())
		maps.DeleteFunc(statuses, func(_ types.UID, status *v1alpha1.NetworkGrantStatus) bool { return status == nil })
		if d := cmp.Diff(fresh.TakeGrantStatusChanges(), statuses); d != "" {
			t.Fatalf("step %d: the changes add up to other statuses (-fresh +edited):\n%s", step, d)
		}
		if d := cmp.Diff(fresh.TakeGrantStatuses(), st.TakeGrantStatuses()); d != "" {
			t.Fatalf("step %d: the statuses differ (-fresh +edited):\n%s", step, d)
		}
		for k, ask := range questions {
			if step == 0 || st.in.Derivations.IsDue(k) {
				st.in.Derivations.Run(k, func() { answers[k] = ask(st.ranges) })
			}
			if want := ask(fresh.ranges); answers[k] != want {
				t.Fatalf("step %d: the answer for %v is %q, want %q", step, k, answers[k], want)
			}
		}
	}
}

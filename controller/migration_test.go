// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

const guestAddress = "192.0.2.9"

// moving is a virtual machine that migrates, in a cluster with a controller and a database for each zone. Nodes n1
// and n3 are in zone z1, n0 and n2 in z0.
type moving struct {
	t     *testing.T
	m     *memory
	zones []*zoneLoop
	pods  int
	log   []string // what has happened

	mu     sync.Mutex
	broken string // says when two ports first had the address
}

// zoneLoop is the controller of a zone, with its database.
type zoneLoop struct {
	name    string
	db      *rowStore
	pending *pending
	stop    func()
}

// migrate runs a test in a bubble, with a virtual machine on n0.
func migrate(t *testing.T, zones []string, test func(v *moving)) {
	synctest.Test(t, func(t *testing.T) {
		v := &moving{t: t, m: newMemory()}
		v.m.set(t, fixture.NAD+"\n---\n"+everybody)
		for i := range 4 {
			v.m.set(t, zoneNodeYAML(i, "True"))
		}
		v.launch(0, false)
		for _, name := range zones {
			z := &zoneLoop{name: name, db: &rowStore{}, pending: newPending()}
			z.db.made = v.check
			v.zones = append(v.zones, z)
		}
		for _, z := range v.zones {
			v.start(z)
		}
		v.settle()
		test(v)
		for _, z := range v.zones {
			z.stop()
		}
	})
}

// everybody is a policy with an address set of all pods in the namespace.
const everybody = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: peers, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}, ingress: [{from: [{podSelector: {}}]}]}
`

func zoneNodeYAML(i int, ready string) string {
	return fmt.Sprintf("kind: Node\nmetadata: {name: n%d, annotations: {k8s.ovn.org/zone-name: z%d}}\nstatus: {conditions: [{type: Ready, status: %q}]}", i, i%2, ready)
}

// start starts or restarts the controller of a zone.
func (v *moving) start(z *zoneLoop) {
	ctx, cancel := context.WithCancel(v.t.Context())
	p := newPending()
	z.db.changed = p.addOwner
	l := newLoop(Config{Source: v.m, PluginType: DefaultPluginType, Zone: z.name, Log: slog.New(slog.DiscardHandler), AnnotatePod: v.m.annotatePod}, p)
	checkOwners(v.t, l, v.m)
	v.m.mu.Lock()
	z.pending = p
	v.m.changed = func(kind, namespace, name string) {
		for _, z := range v.zones {
			z.pending.addObject(kind, namespace, name)
		}
	}
	for o := range v.m.objects {
		p.addObject(o.Kind, o.Namespace, o.Name)
	}
	v.m.mu.Unlock()
	p.setSynced()
	var running sync.WaitGroup
	running.Go(func() { _ = l.prepare(ctx) })
	running.Go(func() { _ = l.learning.tasks.run(ctx) })
	running.Go(func() {
		if err := l.run(ctx, z.db); ctx.Err() == nil {
			v.t.Errorf("loop ended: %v", err)
		}
	})
	z.stop = func() { cancel(); running.Wait() }
}

// settle waits until nothing is left to do.
func (v *moving) settle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

// launch creates a pod for the machine, as it is after its ADD.
func (v *moving) launch(node int, target bool) (name string) {
	v.pods++
	name, labels := fmt.Sprintf("pod%d", v.pods), "vm.kubevirt.io/name: vm, kubevirt.io/nodeName: elsewhere"
	if target {
		labels += ", kubevirt.io/migrationJobUID: job" // as KubeVirt sets it
	}
	v.m.set(v.t, fmt.Sprintf(`
kind: Pod
metadata:
  namespace: ns
  name: %[1]s
  uid: uid-%[1]s
  creationTimestamp: %[2]q
  labels: {%[3]s}
  annotations:
    k8s.ovn.org/pod-networks: '{"ns/net":{"mac_address":"%[4]s","ip_addresses":["%[5]s/24"],"ipam_mode":"dhcp","dhcp":{"state":"bound"}}}'
spec: {nodeName: n%[6]d}
status: {phase: Running}
`, name, time.Unix(int64(v.pods), 0).UTC().Format(time.RFC3339), labels, mac1, guestAddress, node))
	return name
}

// set sets a field of a pod.
func (v *moving) set(pod, value string, field ...string) {
	v.m.writing.Lock()
	defer v.m.writing.Unlock()
	o := object.Ref{Kind: object.KindPod, Namespace: "ns", Name: pod}
	if u := v.m.Object(o.Kind, o.Namespace, o.Name); u != nil {
		u = u.DeepCopy()
		if err := unstructured.SetNestedField(u.Object, value, field...); err != nil {
			panic(err)
		}
		v.m.put(o, u)
	}
}

// hear writes what the node daemon writes when it has heard the guest.
func (v *moving) hear(pod string) {
	err := v.m.annotatePod(v.t.Context(), "ns", pod, types.UID("uid-"+pod), podnet.Annotation, func(old string) (string, error) {
		return withEntry(podnet.Annotation, old, rowgroup.Port("ns/net", "ns", pod), func(e *podnet.Entry) { e.Migration = &podnet.Migration{Arrived: true} })
	})
	if err != nil {
		v.t.Error(err)
	}
}

// enabled returns the pods whose ports can use the guest's address. Pods in which no guest can run are left out.
func (v *moving) enabled() []string {
	var names []string
	for _, z := range v.zones {
		for _, p := range z.db.All().Ports {
			name := strings.TrimPrefix(p.Name, "ns.net_ns_")
			pod := v.m.Pod("ns", name)
			if pod == nil || pod.Status.Phase != "Running" || v.isDead(pod.Spec.NodeName) {
				continue
			}
			isolated := p.ExternalIDs["ovn-dhcp-ipam/isolated"] != ""
			if slices.Contains(p.Addresses, mac1+" "+guestAddress) && (p.Enabled == nil || *p.Enabled) && !isolated {
				names = append(names, name)
			}
		}
	}
	return names
}

// isDead reports whether a node's only condition, Ready, is false or unknown.
func (v *moving) isDead(node string) bool {
	conditions := v.m.Node(node).Status.Conditions
	return len(conditions) > 0 && conditions[0].Status != "True"
}

// check notes the first time that two ports have the address.
func (v *moving) check() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if names := v.enabled(); len(names) > 1 && v.broken == "" {
		v.broken = fmt.Sprintf("%v have the address at a time", names)
	}
}

func (v *moving) wantGuest(when string, want ...string) {
	v.t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	if d := cmp.Diff(want, v.enabled()); d != "" || v.broken != "" {
		v.t.Fatalf("%s: %s; ports with the address (-want +got):\n%s\nafter:\n%s", when, v.broken, d, strings.Join(v.log, "\n"))
	}
}

// TestMigrationInAnyOrder migrates a machine again and again. The signs of a migration come in any order, twice or
// not at all, some migrations fail, and controllers restart. Two ports must never have the address at the same time,
// and in the end the port where the guest is must have it.
func TestMigrationInAnyOrder(t *testing.T) {
	for _, zones := range [][]string{{""}, {"z0", "z1"}} {
		t.Run(strings.Join(zones, "+"), func(t *testing.T) {
			for seed := range uint64(seed.Count(10)) {
				r := rand.New(rand.NewPCG(seed, 0))
				migrate(t, zones, func(v *moving) {
					v.log = append(v.log, fmt.Sprint("seed ", seed))
					guest, at := "pod1", 0
					for range 3 {
						guest, at = v.migrateOnce(r, guest, at)
						v.wantGuest("at the end", guest)
					}
				})
			}
		})
	}
}

// event is something that happens in a migration.
type event struct {
	what string
	do   func()
}

// marks are the signs that the guest runs in the pod target, on node to.
func (v *moving) marks(target string, to int) []event {
	return []event{
		{"the node has heard the guest", func() { v.hear(target) }},
		{"KubeVirt has seen it run", func() {
			v.set(target, "now", "metadata", "annotations", "kubevirt.io/migration-target-ready-timestamp")
		}},
		{"the migration has ended", func() { v.set(target, fmt.Sprint("n", to), "metadata", "labels", "kubevirt.io/nodeName") }},
	}
}

// ends are what happens to the pod source when its guest has left.
func (v *moving) ends(source string) []event {
	return []event{
		{"the source completes", func() { v.set(source, "Succeeded", "status", "phase") }},
		{"the source is deleted", func() { v.m.remove(object.KindPod, "ns/"+source) }},
	}
}

func (v *moving) dies(node int) event {
	return event{fmt.Sprintf("n%d dies", node), func() { v.m.set(v.t, zoneNodeYAML(node, "Unknown")) }}
}

// TestMigrationInEveryOrder migrates a machine once for each order of the signs and ends of a migration, within a
// zone and to another one. Before each, an attempt fails, and its pod remains.
func TestMigrationInEveryOrder(t *testing.T) {
	migrate(t, []string{"z0", "z1"}, func(v *moving) {
		guest, at := "pod1", 0
		all := orders(5)
		for i, order := range all[:seed.Count(len(all))] {
			if slices.Index(order, 4) < slices.Index(order, 3) {
				continue // a pod that is deleted doesn't complete any more
			}
			nodes := []int{(at + 1) % 4, (at + 2) % 4, (at + 3) % 4}
			to, other := nodes[i%3], nodes[(i+1)%3]
			failed := v.launch(other, true)
			v.log = []string{fmt.Sprintf("%s on n%d is to migrate to %s on n%d", guest, at, failed, other)}
			v.happen(v.dies(other))
			target := v.launch(to, true)
			v.log = append(v.log, fmt.Sprintf("then to %s on n%d", target, to))
			events := append(v.marks(target, to), v.ends(guest)...)
			for _, n := range order {
				v.happen(events[n])
			}
			v.wantGuest("at the end", target)
			v.m.remove(object.KindPod, "ns/"+failed)
			v.m.set(t, zoneNodeYAML(other, "True"))
			guest, at = target, to
		}
	})
}

// happen has something happen, and waits for what follows from it.
func (v *moving) happen(e event) {
	v.log = append(v.log, e.what)
	e.do()
	time.Sleep(time.Second)
	synctest.Wait()
}

// orders returns all orders of the numbers below n.
func orders(n int) [][]int {
	if n == 0 {
		return [][]int{nil}
	}
	var all [][]int
	for _, order := range orders(n - 1) {
		for at := range n {
			all = append(all, slices.Insert(slices.Clone(order), at, n-1))
		}
	}
	return all
}

// migrateOnce starts a migration from the pod source on node from. It returns the guest's pod and node afterwards.
func (v *moving) migrateOnce(r *rand.Rand, source string, from int) (guest string, at int) {
	to := (from + 1 + r.IntN(3)) % 4
	target := v.launch(to, true)
	v.log = append(v.log, fmt.Sprintf("%s on n%d is to migrate to %s on n%d", source, from, target, to))
	marks := append(v.marks(target, to), v.marks(target, to)...)
	r.Shuffle(len(marks), func(i, j int) { marks[i], marks[j] = marks[j], marks[i] })
	events := marks[:r.IntN(len(marks)+1)]
	guest, at = source, from
	switch failed := r.IntN(4); {
	case failed == 0 && len(events) == 0:
		events = []event{v.dies(to)}
	case failed == 0:
		events = append(events, event{"the target fails", func() { v.set(target, "Failed", "status", "phase") }})
	default:
		guest, at = target, to
		events = append(events, marks[0]) // the controller needs at least one sign
		ends := append(v.ends(source), v.dies(from))
		for _, end := range ends[:r.IntN(len(ends)+1)] {
			events = slices.Insert(events, r.IntN(len(events)+1), end)
		}
	}
	for _, z := range v.zones {
		if r.IntN(3) == 0 {
			events = slices.Insert(events, r.IntN(len(events)+1), event{"controller " + z.name + " starts anew", func() { z.stop(); v.start(z) }})
		}
	}
	for _, e := range events {
		time.Sleep([]time.Duration{0, time.Microsecond, time.Second}[r.IntN(3)])
		v.log = append(v.log, e.what)
		e.do()
	}
	v.settle()
	for i := range 4 {
		v.m.set(v.t, zoneNodeYAML(i, "True"))
	}
	v.settle()
	return guest, at
}

// TestMigrationKeepsSets checks that the address sets of all zones have the guest's address throughout a migration.
func TestMigrationKeepsSets(t *testing.T) {
	for _, zones := range [][]string{{""}, {"z0", "z1"}} {
		migrate(t, zones, func(v *moving) {
			for _, z := range v.zones {
				made := z.db.made
				z.db.made = func() {
					made()
					rows := z.db.All()
					sets := slices.DeleteFunc(rows.AddressSets, func(s nbdb.AddressSet) bool {
						return s.ExternalIDs["k8s.ovn.org/owner-type"] == "Cluster"
					})
					// A zone with a port of the guest has the set of the policy.
					if len(sets) != min(1, len(rows.Ports)-1) {
						t.Errorf("zones %v: zone %q has address sets %v", zones, z.name, sets)
					}
					for _, s := range sets {
						if !s.Addresses.Has(guestAddress) {
							t.Errorf("zones %v: address set %s of zone %q is without the guest's address", zones, s.ExternalIDs[nbdb.IDKey], z.name)
						}
					}
				}
			}
			target := v.launch(1, true)
			v.settle()
			v.wantGuest("before it migrates", "pod1")
			v.hear(target)
			v.settle()
			v.wantGuest("after", target)
			v.m.remove(object.KindPod, "ns/pod1")
			v.settle()
			v.wantGuest("without the source", target)
		})
	}
}

// TestMigrationIsOneTransaction checks that the target's port isn't enabled while the database refuses to disable the
// source's port. Other rows must be written meanwhile.
func TestMigrationIsOneTransaction(t *testing.T) {
	migrate(t, []string{""}, func(v *moving) {
		target, db := v.launch(1, true), v.zones[0].db
		v.settle()
		db.mu.Lock()
		db.refuse = func(c nbdb.Change) bool { return c.Key == "port/ns/net/ns/pod1" }
		db.mu.Unlock()
		v.hear(target)
		v.m.set(t, fixture.Pod("other", "0a:00:00:00:00:02", "192.0.2.2/24"))
		v.settle()
		v.wantGuest("while it is refused", "pod1")
		if !slices.ContainsFunc(db.All().Ports, func(p nbdb.Port) bool { return p.Name == "ns.net_ns_other" }) {
			t.Error("another pod has no port")
		}
		db.mu.Lock()
		db.refuse = nil
		db.mu.Unlock()
		v.settle()
		v.wantGuest("afterwards", target)
	})
}

// TestMigrationFollowsLease checks that a new address of the guest also goes into the annotation of the migration's
// target, until the guest has arrived there.
func TestMigrationFollowsLease(t *testing.T) {
	migrate(t, []string{"z0", "z1"}, func(v *moving) {
		target := v.launch(1, true)
		v.settle()
		lease := func(pod, address string) {
			err := v.m.annotatePod(t.Context(), "ns", pod, types.UID("uid-"+pod), podnet.Annotation, func(old string) (string, error) {
				return withEntry(podnet.Annotation, old, rowgroup.Port("ns/net", "ns", pod), func(e *podnet.Entry) { e.Addrs = []netip.Prefix{netip.MustParsePrefix(address)} })
			})
			if err != nil {
				t.Error(err)
			}
			v.settle()
		}
		want := func(when, address string) {
			t.Helper()
			e, _, err := podnet.EntryIn(v.m.Pod("ns", target).Annotations[podnet.Annotation], "ns/net")
			if err != nil || e.Leased().Addr().String() != address {
				t.Errorf("%s: annotation of the target: %s", when, v.m.Pod("ns", target).Annotations[podnet.Annotation])
			}
		}
		lease("pod1", "192.0.2.33/24")
		want("before it migrates", "192.0.2.33")
		v.hear(target)
		lease("pod1", "192.0.2.34/24")
		want("afterwards", "192.0.2.33")
	})
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
)

// TestPackingChangesNoOutcome gives the same random events to a zone that packs pods and to one that doesn't. VMs start,
// migrate between all zones and compete for addresses, while a policy and the zones change.
func TestPackingChangesNoOutcome(t *testing.T) {
	var withPackedPods int
	for seed := range uint64(seed.Count(100)) {
		random := rand.New(rand.NewPCG(seed, 1))
		packing, parsing := newTestZone(t, true), newTestZone(t, false)
		var events []string
		for range 30 {
			event, apply := randomEventOfVMs(t, random)
			events = append(events, event)
			apply(packing)
			apply(parsing)
			if d := cmp.Diff(parsing.settle(), packing.settle()); d != "" {
				t.Fatalf("seed %d (-parsed +packed):\n%s\nafter the events:\n%s", seed, d, strings.Join(events, "\n"))
			}
			if packing.in.Objects.Pods.Parsed.Len() < parsing.in.Objects.Pods.Parsed.Len() {
				withPackedPods++
			}
		}
	}
	if withPackedPods == 0 {
		t.Error("no VM's pod was ever packed")
	}
}

// testZone is the State of zone z1, with what the controller's loop does around it.
type testZone struct {
	*State
	packs    bool
	pods     map[object.Ref]*packed.Pod
	outcomes map[string]string // the latest of each group, unless it is empty
}

// newTestZone returns a testZone with a network, and with the nodes n1 to n3 in the zones z1 to z3.
func newTestZone(t *testing.T, packs bool) *testZone {
	z := &testZone{
		State:    New(Options{PluginType: DefaultPluginType, Zone: "z1", PreviousAddresses: true, PublishLeases: true}),
		packs:    packs,
		pods:     map[object.Ref]*packed.Pod{},
		outcomes: map[string]string{},
	}
	z.apply(t, fixture.NAD)
	for _, n := range []string{"1", "2", "3"} {
		z.moveNode("n"+n, "z"+n)
		z.SetZonePublishes("z"+n, true)
	}
	z.settle()
	return z
}

func (z *testZone) apply(t *testing.T, stream string) {
	m := source{}
	m.set(t, stream)
	m.storeIn(z.State)
}

// moveNode puts a node into a zone, or deletes it if zone is "".
func (z *testZone) moveNode(name, zone string) {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Annotations: map[string]string{"k8s.ovn.org/zone-name": zone}}}
	if zone == "" {
		node = nil
	}
	z.storePods(z.SetNode(name, node)...)
}

// putPod stores a pod; nil means that it is gone.
func (z *testZone) putPod(name string, p *packed.Pod) {
	o := object.Pod("ns/" + name)
	z.pods[o] = p
	z.storePods(o)
}

func (z *testZone) storePods(pods ...object.Ref) {
	for _, o := range pods {
		switch p := z.pods[o]; {
		case p == nil:
			z.SetPod(o, nil)
		case z.packs:
			z.SetPackedPod(o, p)
		default:
			z.setPod(o, input.ParsePod(p.Unpack(), ""))
		}
	}
}

// settle derives and writes what is due until nothing is, and returns the outcomes of all groups.
func (z *testZone) settle() map[string]string {
	for z.HasDue() {
		z.BeginRound(time.Unix(0, 0))
		keys := map[rowgroup.Key]bool{}
		z.DeriveDue(keys)
		for _, k := range slices.SortedFunc(maps.Keys(keys), rowgroup.Key.Compare) {
			z.UpdateMemberships([]rowgroup.Key{k})
			var out derived.Outcome
			z.Derive(k, func(o derived.Outcome) bool {
				out = o
				return false
			})
			if !out.Keep {
				z.RecordWrite(k, out.Rows)
			}
			z.outcomes[k.String()] = fmt.Sprint(out.Rows, out.Problems, out.Edit != nil)
			if out.Rows.Empty() && len(out.Problems) == 0 {
				delete(z.outcomes, k.String())
			}
		}
	}
	return z.outcomes
}

// randomEventOfVMs returns the description of an event, and a function that lets it happen in a zone.
func randomEventOfVMs(t *testing.T, random *rand.Rand) (string, func(*testZone)) {
	const policy = `{kind: MultiNetworkPolicy, metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: net}},
spec: {podSelector: {}, ingress: [{from: [{podSelector: {matchLabels: {vm.kubevirt.io/name: %s}}}]}]}}`
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	name, node := pick("p1", "p2", "p3", "p4"), pick("n1", "n2", "n3")
	switch random.IntN(10) {
	case 0:
		zone := pick("z1", "z2", "z3", "")
		return fmt.Sprintf("node %s is in zone %q", node, zone), func(z *testZone) { z.moveNode(node, zone) }
	case 1:
		publishes := random.IntN(2) == 0
		return fmt.Sprint("zone z2 publishes its leases: ", publishes), func(z *testZone) { z.storePods(z.SetZonePublishes("z2", publishes)...) }
	case 2:
		policy := fmt.Sprintf(policy, pick("db", "web", "none"))
		return policy, func(z *testZone) { z.apply(t, policy) }
	case 3:
		return "pod " + name + " is gone", func(z *testZone) { z.putPod(name, nil) }
	}
	pod := randomLauncher(pick, node)
	pod.Name = name
	pod.CreationTimestamp = metav1.Unix(random.Int64N(3), 0)
	event := fmt.Sprintln(name, node, pod.CreationTimestamp, pod.Status.Phase, pod.Labels, pod.Annotations)
	return event, func(z *testZone) { z.putPod(name, packed.NewPod(pod)) }
}

// randomLauncher returns a VM's pod at any stage of a start or migration.
func randomLauncher(pick func(...string) string, node string) *corev1.Pod {
	vm := kubevirt.New("ns", pick("db", "db", "web"), "net")
	pod := vm.Start(node)
	if stage := pick("started", "awaited", "arrived"); stage != "started" {
		pod = vm.Target("elsewhere", node)
		if stage == "arrived" {
			kubevirt.MarkTargetReady(pod)
		}
	}
	pod.Status.Phase = corev1.PodPhase(pick("Running", "Running", "Running", "Succeeded"))
	entry := fmt.Sprintf(`{"ns/net":{"mac_address":%q,"ip_addresses":[%q],"ipam_mode":"dhcp",`+
		`"dhcp":{"state":%q,"client_id":%q,"server":"192.0.2.253"},"nic":{"origin":%q},"migration":{"standby":%s}}}`,
		pick(mac1, mac1, mac2), pick("192.0.2.1/24", "192.0.2.2/24"),
		pick("open", "bound"), pick("", "", "616263"), pick("", "", "ns/web"), pick("true", "false"))
	pod.Annotations[podnet.Annotation] = pick(entry, entry, entry, "")
	return pod
}

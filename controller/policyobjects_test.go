// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/seed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/testenv"
)

// policyRows returns the names and members of the rows of policies and QoS, and the problems. The other columns are
// tested with the compiler.
func (b *bench) policyRows() string {
	synctest.Wait()
	var lines []string
	members := func(m *nbdb.Members) string { return strings.Join(slices.Sorted(m.All()), " ") }
	b.db.do(func() {
		r := b.db.rows
		for _, g := range r.PortGroups {
			lines = append(lines, fmt.Sprintf("%s = %s", g.ExternalIDs[nbdb.IDKey], members(g.Ports)))
		}
		for _, a := range r.AddressSets {
			lines = append(lines, fmt.Sprintf("%s = %s", a.ExternalIDs[nbdb.IDKey], members(a.Addresses)))
		}
		for _, a := range r.ACLs {
			lines = append(lines, "ACL "+a.ExternalIDs[nbdb.IDKey])
		}
		for _, q := range r.QoS {
			lines = append(lines, "QoS "+q.ExternalIDs[nbdb.IDKey])
		}
	})
	lines = slices.DeleteFunc(lines, func(l string) bool { return strings.Contains(l, "dhcpServer") })
	slices.Sort(lines)
	out := ""
	for _, l := range lines {
		out += strings.TrimSpace(l) + "\n"
	}
	return out + b.m.reported()
}

// TestPolicyObjects replays the golden files. Their sections have objects to set, or to remove
// ("- Kind namespace/name"), and the rows that must follow. The rows of a section must be written in one transaction.
func TestPolicyObjects(t *testing.T) {
	testenv.Declare(t, testenv.SlowWithRace)
	fixture.Golden(t, "testdata/policyobjects/*.txt", func(t *testing.T, file string) string {
		got := replay(t, file, false)
		if d := cmp.Diff(got, replay(t, file, true)); d != "" {
			t.Errorf("with restarts (-without +with):\n%s", d)
		}
		return got
	})
}

// replay makes the changes of a golden file, and returns the file with the rows after each. If restarts is set, the
// controller restarts after each change, and must not write anything.
func replay(t *testing.T, file string, restarts bool) string {
	parts := strings.Split(file, "\n== ")
	zone := ""
	if rest, ok := strings.CutPrefix(parts[0], "zone "); ok {
		zone, _, _ = strings.Cut(rest, "\n")
	}
	got := parts[0]
	startBenchInZone(t, zone, func(b *bench) {
		for _, part := range parts[1:] {
			head, changes, _ := strings.Cut(part, " ==\n")
			if head == "want" || part == "want ==" {
				continue
			}
			before := b.db.transactions
			b.change(changes)
			if before > 0 && b.db.transactions > before+1 {
				t.Errorf("%s: %d transactions", head, b.db.transactions-before)
			}
			got += "\n== " + strings.TrimSuffix(part, "\n") + "\n== want ==\n" + b.policyRows()
			if restarts {
				rows, before := b.db.String(), b.db.transactions
				b.stop()
				b.start()
				if b.db.transactions != before {
					t.Errorf("%s: a restart has changed the rows (-before +after):\n%s", head, cmp.Diff(rows, b.db.String()))
				}
			}
		}
	})
	return got
}

// change sets or removes each object of a YAML stream.
func (b *bench) change(changes string) {
	b.t.Helper()
	for doc := range strings.SplitSeq(changes, "\n---\n") {
		if name, ok := strings.CutPrefix(strings.TrimSpace(doc), "- "); ok {
			kind, name, _ := strings.Cut(name, " ")
			b.m.remove(kind, name)
		} else {
			b.m.set(b.t, doc)
		}
	}
	synctest.Wait()
}

// TestPolicyObjectsFollowEveryChange checks that the rows are always those that a new controller would make, whatever
// has changed and in whatever order.
func TestPolicyObjectsFollowEveryChange(t *testing.T) {
	for seed := range uint64(seed.Count(20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			startBenchInZone(t, "z1", func(b *bench) {
				for range 30 {
					for range 1 + random.IntN(4) {
						b.change(randomChange(random))
					}
					rows, before := b.db.String(), b.db.transactions
					b.stop()
					b.start()
					if b.db.transactions != before {
						t.Fatalf("a restart has changed the rows (-before +after):\n%s", cmp.Diff(rows, b.db.String()))
					}
				}
			}, randomNAD(random, "red"), randomNAD(random, "blue"))
		})
	}
}

func randomNAD(random *rand.Rand, name string) string {
	return fmt.Sprintf(`
kind: NetworkAttachmentDefinition
metadata: {namespace: a, name: %[1]s, labels: {team: %[2]s}}
spec: {config: '{"name":"%[1]s","type":"ovn-k8s-cni-overlay","netAttachDefName":"a/%[1]s","topology":"localnet","ipam":{"type":"dhcp"}}'}
`, name, oneOf(random, "s", "t"))
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// randomChange returns a change that creates, changes or removes an object.
func randomChange(random *rand.Rand) string {
	pick := func(choices ...string) string { return oneOf(random, choices...) }
	namespace, name, team := pick("a", "b"), pick("p1", "p2"), pick("s", "t")
	kind := pick(object.KindPod, object.KindPod, object.KindPod, object.KindPolicy, object.KindPolicy, object.KindQoS, object.KindQoS, object.KindNamespace, object.KindNode, object.KindNAD)
	if random.IntN(5) == 0 {
		switch kind {
		case object.KindNamespace:
			return "- Namespace /" + namespace
		case object.KindNAD:
			return "- " + object.KindNAD + " a/" + pick("red", "blue")
		case object.KindNode:
			return "- Node /n2"
		}
		return "- " + kind + " " + namespace + "/" + name
	}
	selector := func() string { return pick("{}", "{matchLabels: {team: s}}", "{matchLabels: {team: t}}") }
	ports := func() string { return pick("", "{port: http}", "{port: http}, {port: admin}, {port: 80}") }
	peer := func() string {
		return pick("podSelector: "+selector(), "namespaceSelector: "+selector(), "podSelector: "+selector()+", namespaceSelector: "+selector())
	}
	switch kind {
	case object.KindNAD:
		return randomNAD(random, pick("red", "blue"))
	case object.KindNamespace:
		return fmt.Sprintf("kind: Namespace\nmetadata: {name: %s, labels: {team: %s}}", namespace, team)
	case object.KindNode:
		return fmt.Sprintf("kind: Node\nmetadata: {name: %s, annotations: {k8s.ovn.org/zone-name: %s}}", pick("n1", "n2"), pick("z1", "z2"))
	case object.KindPolicy:
		return fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: %s, name: %s, annotations: {k8s.v1.cni.cncf.io/policy-for: "%s"}}
spec: {podSelector: %s, policyTypes: [%s], ingress: [{from: [{%s}], ports: [%s]}], egress: [{to: [%s], ports: [%s]}]}
`, namespace, name, pick("a/red", "a/blue", "a/red,a/blue"), selector(), pick("Ingress", "Egress", "Ingress, Egress", "Up"),
			peer(), ports(), pick("{"+peer()+"}", "{"+peer()+"}", "", "{ipBlock: {cidr: 192.0.2.12/30}}"), ports())
	case object.KindQoS:
		return fmt.Sprintf(`
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: %s, name: %s}
spec:
  networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {namespaceSelector: %s, networkSelector: %s}}]
  podSelector: %s
  priority: 1
  egress: [{dscp: %s, classifier: {to: [{%s}]}}]
`, namespace, name, pick("{}", "{}", selector()), pick("{}", "{}", selector()), selector(), pick("1", "1", "1", "64"), peer())
	}
	number := random.IntN(2) + 1
	return fmt.Sprintf(`
kind: Pod
metadata:
  namespace: %[1]s
  name: p%[2]d
  uid: uid-%[1]s-%[2]d
  labels: {team: %[3]s}
  annotations: {k8s.ovn.org/pod-networks: '{"a/%[4]s":{"mac_address":"0a:00:00:00:00:%[5]s","ip_addresses":["192.0.2.%[5]s/24"],"ipam_mode":"dhcp"}%[6]s}'}
spec: {nodeName: %[7]s, containers: [{ports: [{name: %[9]s, containerPort: %[10]s}]}]}
status: {phase: %[8]s}
`, namespace, number, team, pick("red", "blue"), pick("10", "11", "12", "13", "14", "15"), pick("", "", "", "{"), pick("n1", "n2"), pick("Running", "Running", "Succeeded"),
		pick("http", "http", "admin"), pick("80", "81"))
}

// TestPolicyObjectsOfOthers checks that there are no reports on objects for other networks. OVN-Kubernetes writes the
// same conditions into NetworkQoS of its own.
func TestPolicyObjectsOfOthers(t *testing.T) {
	startBench(t, func(b *bench) {
		b.m.set(t, `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: ns, name: default-network}
spec: {priority: 1, egress: [{dscp: 46}]}
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: theirs, annotations: {k8s.v1.cni.cncf.io/policy-for: theirs}}
spec: {podSelector: {}, ingress: [{ports: [{port: 0}]}]}
---
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: ours, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {}}
`)
		synctest.Wait()
		for name, want := range map[string]bool{"default-network": false, "theirs": false, "ours": true} {
			b.m.mu.Lock()
			got := b.m.reportedOn[object.Ref{Kind: object.KindQoS, Namespace: "ns", Name: name}] || b.m.reportedOn[object.Ref{Kind: object.KindPolicy, Namespace: "ns", Name: name}]
			b.m.mu.Unlock()
			if got != want {
				t.Errorf("%s was reported on: %v, want %v", name, got, want)
			}
		}
	}, fixture.NAD, strings.NewReplacer("name: net", "name: theirs", "ns/net", "ns/theirs", "ovn-k8s-cni-overlay", "macvlan").Replace(fixture.NAD))
}

// A policy stays on a network while one of its NADs is missing. The NAD of another plugin is not missing.
func TestPolicyLeavesNetworkForNADOfOtherPlugin(t *testing.T) {
	const macvlan = `
kind: NetworkAttachmentDefinition
metadata: {namespace: ns, name: macvlan}
spec: {config: '{"name":"macvlan","type":"macvlan"}'}`
	denyAll := func(nads string) string {
		return `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: deny, annotations: {k8s.v1.cni.cncf.io/policy-for: "` + nads + `"}}
spec: {podSelector: {}, policyTypes: [Ingress]}`
	}
	startBenchInZone(t, "", func(b *bench) {
		b.change(strings.Join([]string{fixture.NAD, macvlan, fixture.Pod("p1", mac1, "192.0.2.1/24"), denyAll("net,macvlan")}, "\n---\n"))
		if rows := b.policyRows(); !strings.Contains(rows, "defaultDeny") {
			t.Fatalf("the policy doesn't isolate the pod:\n%s", rows)
		}
		b.change(denyAll("macvlan"))
		if rows := b.policyRows(); strings.Contains(rows, "defaultDeny") {
			t.Errorf("the policy still isolates the pod on a network that it doesn't name:\n%s", rows)
		}
	})
}

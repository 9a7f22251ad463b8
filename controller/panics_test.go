// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/podevent"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

const (
	buggyPolicy = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: web, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress], ingress: [{from: [{podSelector: {}}], ports: [{port: 80}]}]}`
	buggyQoS = `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: ns, name: slow}
spec:
  networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {namespaceSelector: {}, networkSelector: {}}}]
  podSelector: {}
  priority: 1
  egress: [{dscp: 11}]`
	buggyNamespace      = "kind: Namespace\nmetadata: {name: ns, labels: {team: red}}"
	buggyNode           = "kind: Node\nmetadata: {name: n1, labels: {rack: one}}"
	buggyClusterNetwork = "kind: ClusterUserDefinedNetwork\nmetadata: {name: blue, labels: {team: red}}"
	buggyPort           = "port/ns/net/ns/p1"
)

var (
	buggyPod = edited(entryPod("ns", 1, hasOwn), "  annotations:", "  labels: {app: web}\n  annotations:")
	// The other tenant has a NAD and a grant of its own on the same network.
	otherTenantsNAD   = strings.NewReplacer("namespace: ns", "namespace: other", "ns/net", "other/net").Replace(fixture.NAD)
	otherTenantsGrant = networkGrant(2, "[ns]", "[other]", "ns/net", "other/net", "192.0.2.10-192.0.2.19", "192.0.2.20-192.0.2.29", ", gateway: 192.0.2.19", "")
)

// panicBench is a bench with two tenants, whose controller panics at a moment that the test chooses.
type panicBench struct {
	bench
	moment atomic.Value
}

func withPanics(t *testing.T, test func(b *panicBench)) {
	b := &panicBench{}
	b.moment.Store("")
	b.configure = func(cfg *Config, m *memory) { cfg.AnnotatePod = m.annotatePod }
	b.prepare = func(l *loop, _ *memory) {
		l.panics.Inject = func(moment string) bool {
			wanted := b.moment.Load().(string)
			prefix, isPattern := strings.CutSuffix(wanted, "*")
			return moment == wanted || isPattern && strings.HasPrefix(moment, prefix)
		}
	}
	b.run(t, func(*bench) { test(b) }, fixture.NAD, buggyPod, entryPod("ns", 2, `"ip_addresses":["192.0.2.102/24"]`), buggyPolicy, buggyQoS,
		buggyNamespace, buggyNode, buggyClusterNetwork, networkGrant(1), otherTenantsNAD, otherTenantsGrant)
}

// rows returns all rows, once retries have had their time.
func (b *panicBench) rows() string {
	time.Sleep(2 * maxRetry)
	synctest.Wait()
	return b.db.String()
}

// wantOtherTenantServed checks that a new pod of the other tenant gets its port and its grant, without any wait.
func (b *panicBench) wantOtherTenantServed(when string) {
	b.t.Helper()
	b.m.set(b.t, edited(entryPod("other", 9, asksOwn), "ns/net", "other/net", "192.0.2.10", "192.0.2.20"))
	b.port(when, "other.net_other_p9")
	if annotations := b.m.Pod("other", "p9").Annotations; !strings.Contains(annotations["k8s.ovn.org/pod-networks"], `"grant"`) {
		b.t.Errorf("%s: the other tenant's pod has no grant: %v", when, annotations)
	}
	b.change("- Pod other/p9")
}

// play makes an edit that causes a panic, calls check before and after a restart, and takes the edit back.
func (b *panicBench) play(moment, reportOn, object, old, now string, check func(when, before string)) {
	b.t.Helper()
	before := b.rows()
	b.wantProblem("at first", "")
	b.moment.Store(moment)
	b.m.set(b.t, edited(object, old, now))
	for _, when := range []string{"after the panic", "after a restart"} {
		b.wantProblem(when, reportOn+": "+podevent.InternalError)
		b.wantOtherTenantServed(when)
		check(when, before)
		if problems := b.m.reported(); strings.Contains(problems, " other/") || strings.Contains(problems, "NetworkGrant g2") {
			b.t.Errorf("%s, the other tenant has problems:\n%s", when, problems)
		}
		b.stop()
		b.start()
	}
	b.moment.Store("")
	b.m.set(b.t, object)
	if d := cmp.Diff(before, b.rows()); d != "" {
		b.t.Errorf("rows after the next change (-want +got):\n%s", d)
	}
	b.wantProblem("after the next change", "")
}

func TestPanicLeavesRowsAsTheyAre(t *testing.T) {
	for _, c := range []struct{ work, reportOn, object, old, now string }{
		{"read Pod ns/p1", "Pod ns/p1", buggyPod, "0a:00:00:00:00:01", "0a:00:00:00:00:07"},
		{"derive " + buggyPort, "Pod ns/p1", buggyPod, "0a:00:00:00:00:01", "0a:00:00:00:00:07"},
		{"plan " + buggyPort, "Pod ns/p1", buggyPod, "0a:00:00:00:00:01", "0a:00:00:00:00:07"},
		{"read NetworkAttachmentDefinition ns/net", "NetworkAttachmentDefinition ns/net", fixture.NAD, `"topology"`, `"mtu":1400,"topology"`},
		{"merge ns/net", "NetworkAttachmentDefinition ns/net", fixture.NAD, `"topology"`, `"mtu":1400,"topology"`},
		{"read NetworkQoS ns/slow", "NetworkQoS ns/slow", buggyQoS, "dscp: 11", "dscp: 12"},
		{"derive compile-qos//ns/slow", "NetworkQoS ns/slow", buggyQoS, "dscp: 11", "dscp: 12"},
		{"plan qos/net/ns/slow", "NetworkQoS ns/slow", buggyQoS, "dscp: 11", "dscp: 12"},
		{"read NetworkGrant g1", "NetworkGrant g1", networkGrant(1), "[ns]", "[ns, more]"},
		{"merge g1", "NetworkGrant g1", networkGrant(1), "[ns]", "[ns, more]"},
		{"read Namespace ns", "Namespace ns", buggyNamespace, "red", "green"},
		{"read Node n1", "Node n1", buggyNode, "one", "two"},
		{"read ClusterUserDefinedNetwork blue", "ClusterUserDefinedNetwork blue", buggyClusterNetwork, "red", "green"},
	} {
		times := []string{"before ", "after "}
		if strings.HasPrefix(c.work, "merge") {
			times = []string{"during "}
		}
		for _, at := range times {
			t.Run(at+c.work, func(t *testing.T) {
				withPanics(t, func(b *panicBench) {
					b.play(at+c.work, c.reportOn, c.object, c.old, c.now, func(when, before string) {
						if d := cmp.Diff(before, b.rows()); d != "" {
							t.Errorf("rows %s (-before +now):\n%s", when, d)
						}
					})
				})
			})
		}
	}
}

// isolation returns the members of the default denies, and of the port groups whose ACLs allow something for a policy.
func (b *panicBench) isolation() string {
	b.rows()
	all := b.db.All()
	var lines []string
	for _, g := range all.PortGroups {
		kind, _, _ := strings.Cut(g.Owner, "/")
		allows := kind == "policy" && slices.ContainsFunc(all.ACLs, func(a nbdb.ACL) bool { return a.Owner == g.Owner })
		for port := range g.Ports.All() {
			if kind == "deny" && g.ExternalIDs["type"] == "" || allows {
				lines = append(lines, strings.TrimPrefix(g.Owner, kind+"/net/ns/")+" "+strings.TrimPrefix(port, "ns.net_ns_"))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}

func TestPanicNeverOpensPolicy(t *testing.T) {
	const selected, everything = "Ingress p1", "Egress p1, Egress p2, Ingress p1, Ingress p2"
	const policy = "MultiNetworkPolicy ns/web"
	for _, c := range []struct{ work, reportOn, object, old, now, want string }{
		{"read " + policy, policy, buggyPolicy, "80", "81", everything}, // its selector is not known
		{"derive compile-policy//ns/web", policy, buggyPolicy, "80", "81", selected},
		{"plan policy/net/ns/web", policy, buggyPolicy, "80", "81", selected},
		{"memberships " + buggyPort, "Pod ns/p1", buggyPod, "app: web", "app: web, tier: one", selected},
	} {
		for _, at := range []string{"before ", "after "} {
			t.Run(at+c.work, func(t *testing.T) {
				withPanics(t, func(b *panicBench) {
					if got := b.isolation(); got != selected+", web p1" {
						t.Fatalf("isolation at first: %s", got)
					}
					b.play(at+c.work, c.reportOn, c.object, c.old, c.now, func(when, _ string) {
						if got := b.isolation(); got != c.want {
							t.Errorf("isolation %s: %s, want %s", when, got, c.want)
						}
					})
				})
			})
		}
	}
}

func TestPanicInAddressSetClosesItsPolicies(t *testing.T) {
	withPanics(t, func(b *panicBench) {
		b.moment.Store("before plan set/net/*")
		b.change("- Pod ns/p2") // its address must not stay allowed
		if got := b.isolation(); got != "Ingress p1" {
			t.Errorf("isolation: %s", got)
		}
		b.wantProblem("after the panic", "MultiNetworkPolicy ns/web: "+podevent.InternalError)
	})
}

func TestPortWaitsForDefaultDenyThatPanics(t *testing.T) {
	withPanics(t, func(b *panicBench) {
		b.moment.Store("before plan deny/net/ns/Ingress")
		b.m.set(t, edited(entryPod("ns", 3, `"ip_addresses":["192.0.2.103/24"]`), "  annotations:", "  labels: {app: web}\n  annotations:"))
		if rows := b.rows(); strings.Contains(rows, "ns.net_ns_p3") {
			t.Errorf("a port was created without its isolation:\n%s", rows)
		}
		b.wantProblem("after the panic", "Pod ns/p3: "+podevent.InternalError)
		b.wantOtherTenantServed("after the panic")
		b.moment.Store("")
		if got := b.isolation(); got != "Ingress p1, Ingress p3, web p1, web p3" {
			t.Errorf("isolation after the retry: %s", got)
		}
		b.wantProblem("after the retry", "")
	})
}

func TestPortThatPanicsGoesWithItsPod(t *testing.T) {
	for _, work := range []string{"read Pod ns/p1", "derive " + buggyPort} {
		withPanics(t, func(b *panicBench) {
			b.moment.Store("before " + work)
			b.m.set(t, edited(buggyPod, "app: web", "app: db"))
			b.wantProblem("after the panic", podevent.InternalError)
			b.change("- Pod ns/p1")
			if rows := b.rows(); strings.Contains(rows, port1) {
				t.Errorf("%s: the port has outlived its pod:\n%s", work, rows)
			}
		})
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/base/packed"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/records/storedlease"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// ownSource has all unexported interfaces that this module's sources have.
type ownSource struct {
	FullSource
	leases    leaseAPI
	addresses string // of node n2

	mu       sync.Mutex
	packed   map[string]*packed.Pod
	compiled map[string]bool // by the policy's name, like idle
	idle     map[string]bool
	statuses map[types.UID]v1alpha1.NetworkGrantStatus
}

func (s *ownSource) StoredLeases() storedlease.API { return &s.leases }

func (s *ownSource) IsForbidden(string) bool { return true }

func (s *ownSource) NodeAddresses(node string) string {
	return map[string]string{"n2": s.addresses}[node]
}

func (s *ownSource) PackedPod(namespace, name string) *packed.Pod {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pod := s.Pod(namespace, name); pod != nil && s.packed[name] == nil {
		s.packed[name] = packed.NewPod(pod)
	}
	return s.packed[name]
}

func (s *ownSource) SetCompiled(_, _, name string, from *unstructured.Unstructured) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.compiled[name] = from != nil
}

func (s *ownSource) SetIdle(_, _, name string, isIdle bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle[name] = isIdle
	return false
}

func (s *ownSource) SetGrantStatuses(all map[types.UID]v1alpha1.NetworkGrantStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.statuses)
	maps.Copy(s.statuses, all)
}

func (s *ownSource) UpdateGrantStatuses(changes map[types.UID]*v1alpha1.NetworkGrantStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for uid, status := range changes {
		if status == nil {
			delete(s.statuses, uid)
		} else {
			s.statuses[uid] = *status
		}
	}
}

// wrapper is written as informersource/README.md shows.
type wrapper struct {
	FullSource
	GrantStatusWriter
}

// filter is a wrapper that hides the objects named "hidden" and the status of grant g2, and alters the pod "altered".
type filter struct{ wrapper }

func (f filter) Pod(namespace, name string) *corev1.Pod {
	pod := f.wrapper.Pod(namespace, name)
	switch name {
	case "hidden":
		return nil
	case "altered":
		pod.Annotations[podnet.Annotation] = strings.ReplaceAll(pod.Annotations[podnet.Annotation], "192.0.2.1/", "192.0.2.77/")
	}
	return pod
}

func (f filter) Object(kind, namespace, name string) *unstructured.Unstructured {
	if name == "hidden" {
		return nil
	}
	return f.wrapper.Object(kind, namespace, name)
}

func (f filter) Node(name string) *corev1.Node {
	node := f.wrapper.Node(name)
	if node != nil {
		node.Annotations = nil
	}
	return node
}

func (f filter) SetGrantStatuses(all map[types.UID]v1alpha1.NetworkGrantStatus) {
	delete(all, "g2")
	f.wrapper.SetGrantStatuses(all)
}

// withWrapper runs a test in zone n1, whose controller sees an ownSource through the result of wrap.
func withWrapper(t *testing.T, wrap func(wrapper) Source, test func(b *bench, s *ownSource), objects ...string) {
	s := &ownSource{
		addresses: `[{"mac":"` + otherMAC + `","ips":["192.0.2.50/24"],"physicalNetworks":["net"]}]`,
		packed:    map[string]*packed.Pod{},
		compiled:  map[string]bool{},
		idle:      map[string]bool{},
		statuses:  map[types.UID]v1alpha1.NetworkGrantStatus{},
	}
	b := &bench{zone: "n1", configure: func(cfg *Config, m *memory) {
		s.FullSource = resolveSource(m, slog.New(slog.DiscardHandler))
		cfg.Source, cfg.Unwrapped, cfg.AnnotatePod = wrap(wrapper{s, s}), s, m.annotatePod
	}}
	b.run(t, func(b *bench) {
		time.Sleep(time.Minute)
		synctest.Wait()
		test(b, s)
	}, append([]string{fixture.NAD, plainNode, "{kind: Node, metadata: {name: n2}}"}, objects...)...)
}

func idlePolicy(name string) string {
	return `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: ` + name + `, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {matchLabels: {team: none}}}`
}

func TestWrapperLosesNoFeature(t *testing.T) {
	for name, test := range map[string]func(b *bench, s *ownSource){
		"packed pods": func(b *bench, s *ownSource) {
			b.change(remotePod(1, "s"))
			if b.loop.packedPod("ns", "remote1") != s.PackedPod("ns", "remote1") {
				b.t.Error("the controller doesn't share the source's packed pod")
			}
		},
		"node addresses": func(b *bench, _ *ownSource) {
			b.change(fixture.Pod("p1", mac1, "192.0.2.50/24"))
			b.wantProblem("with a node's address", heldByN2)
		},
		"revisions": func(b *bench, s *ownSource) {
			if b.change(idlePolicy("p")); !s.compiled["p"] {
				b.t.Error("the source wasn't told which revision of the policy was read")
			}
		},
		"idle policies": func(b *bench, s *ownSource) {
			if b.change(idlePolicy("p")); !s.idle["p"] {
				b.t.Error("the source wasn't told that the policy selects no pod")
			}
		},
		"missing rights": func(b *bench, _ *ownSource) {
			b.change("- NetworkGrant /")
			b.change(entryPod("ns", 1, asksOwn))
			b.wantAnswer("ns", "p1", "lacks the right to list NetworkGrants")
		},
		"statuses of grants": func(b *bench, s *ownSource) {
			b.change(networkGrant(1))
			time.Sleep(grantStatusInterval)
			if b.change(edited(networkGrant(2), "192.0.2.1", "192.0.2.2")); len(s.statuses) != 2 {
				b.t.Errorf("the source has the statuses %v, want those of both grants", s.statuses)
			}
		},
		"stored leases": func(b *bench, s *ownSource) {
			b.change(edited(nthLauncher(1, "n1", storedAddr, podnet.StateBound), `"state"`, `"expires":"2000-01-01T01:00:00Z","state"`))
			time.Sleep(time.Minute)
			z := leaseZones{t: b.t, api: &s.leases}
			if records := z.leases("record"); len(records) != 1 {
				b.t.Errorf("the zone has published %d leases, want 1", len(records))
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withWrapper(t, func(w wrapper) Source { return w }, test) })
	}
}

func TestWrapperIsObeyed(t *testing.T) {
	withWrapper(t, func(w wrapper) Source { return filter{w} }, func(b *bench, s *ownSource) {
		b.wantNetworkAnd("with a hidden pod", "ns.net_ns_altered")
		if got := b.port("with an altered pod", "ns.net_ns_altered").Addresses[0]; got != mac1+" 192.0.2.77" {
			b.t.Errorf("the altered pod's port has %q", got)
		}
		if s.compiled["hidden"] {
			b.t.Error("the hidden policy was read")
		}
		if _, ok := s.statuses["g1"]; !ok || len(s.statuses) != 1 {
			b.t.Errorf("the source has the statuses %v, want only that of g1", s.statuses)
		}
	},
		fixture.Pod("altered", mac1, "192.0.2.1/24"), fixture.Pod("hidden", "0a:00:00:00:00:02", "192.0.2.2/24"), idlePolicy("hidden"),
		strings.ReplaceAll(publishingNode("02:00:00:00:00:98", "192.0.2.77/24", 0), "n2", "n3"), // would take the altered address
		networkGrant(1), edited(networkGrant(2), "192.0.2.1", "192.0.2.2"))
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

const (
	mac1 = "0a:00:00:00:00:01"
	mac2 = "0a:00:00:00:00:02"
)

// source has the objects of a test.
type source map[object.Ref]*unstructured.Unstructured

// set creates or replaces the objects of a YAML stream.
func (m source) set(t testing.TB, stream string) { maps.Insert(m, fixture.Objects(t, stream)) }

func (m source) pod(namespace, name string) *corev1.Pod {
	return fixture.Typed[corev1.Pod](m[object.Pod(namespace+"/"+name)])
}

// storeIn gives a State copies of all objects.
func (m source) storeIn(st *State) {
	for o, u := range m {
		switch o.Kind {
		case object.KindPod:
			st.SetPod(o, fixture.Typed[corev1.Pod](u))
		case object.KindNode:
			st.SetNode(o.Name, fixture.Typed[corev1.Node](u))
		case object.KindNAD:
			st.SetNAD(o, u.DeepCopy())
		case object.KindNamespace:
			st.SetNamespace(o.Name, u.DeepCopy())
		case object.KindPolicy, object.KindQoS:
			st.SetPolicy(o, u.DeepCopy())
		}
	}
}

// load returns a State with the objects of a source.
func load(m source, pluginType, zone string) *State {
	st := New(Options{PluginType: pluginType, Zone: zone})
	m.storeIn(st)
	st.DeriveDue(map[rowgroup.Key]bool{})
	return st
}

// TestEqualObjectsMakeNothingDue checks that an event without a change, or a NAD of another plugin, derives no rows.
func TestEqualObjectsMakeNothingDue(t *testing.T) {
	m := source{}
	m.set(t, fixture.NAD)
	m.set(t, fixture.Pod("p1", mac1, "192.0.2.1/24"))
	m.set(t, `{kind: Node, metadata: {name: n1}}`)
	m.set(t, `{kind: Namespace, metadata: {name: ns}}`)
	m.set(t, `{kind: MultiNetworkPolicy, metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}}`)
	st := load(m, DefaultPluginType, "")
	m.storeIn(st)
	if st.HasDue() {
		t.Errorf("due after the same objects: %v", st.in.Derivations.TakeDue())
	}
	m.set(t, `{kind: NetworkAttachmentDefinition, metadata: {namespace: ns, name: other}}`)
	m.storeIn(st)
	keys := map[rowgroup.Key]bool{}
	st.DeriveDue(keys)
	if len(keys) > 0 {
		t.Errorf("due after an unrelated NAD: %v", keys)
	}
}

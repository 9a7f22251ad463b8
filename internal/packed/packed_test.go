// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package packed

import (
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// FuzzMap checks that any keys and values come back as they were.
func FuzzMap(f *testing.F) {
	f.Add("app", "web", "", "")
	f.Add("a", `{"shop/lan":{"mac_address":"0a:00:00:00:00:01","n":0}}`, "b", "0")
	f.Add(`"0"`, `""0""`, "\x00\x00\x00\x01", `\"7\"`+"\xff")
	f.Fuzz(func(t *testing.T, key1, value1, key2, value2 string) {
		want := map[string]string{key1: value1, key2: value2}
		if got := NewMap(want).Unpack(); !maps.Equal(got, want) {
			t.Errorf("%q came back as %q", want, got)
		}
	})
}

func TestSimilarMapsShareTheirTemplate(t *testing.T) {
	withAddress := func(address string) Map {
		return NewMap(map[string]string{"k8s.ovn.org/pod-networks": `{"shop/lan":{"ip_address":"` + address + `","role":"secondary"}}`})
	}
	a, b := withAddress("192.0.2.1/24"), withAddress("2001:db8::17/64")
	if a.template != b.template || a.variables != `192.0.2.1/24"` {
		t.Errorf("the templates are %q and %q, and the first variables %q", a.template.Value(), b.template.Value(), a.variables)
	}
	if a == b || a != withAddress("192.0.2.1/24") {
		t.Error("== doesn't compare the maps")
	}
}

// TestPodKeepsEachField checks that each field comes back, and that Equal sees a change of it.
func TestPodKeepsEachField(t *testing.T) {
	for field, set := range map[string]func(*corev1.Pod){
		"namespace":   func(p *corev1.Pod) { p.Namespace = "shop" },
		"name":        func(p *corev1.Pod) { p.Name = "web-0" },
		"UID":         func(p *corev1.Pod) { p.UID = "uid" },
		"creation":    func(p *corev1.Pod) { p.CreationTimestamp = metav1.Unix(1, 0) },
		"deletion":    func(p *corev1.Pod) { p.DeletionTimestamp = new(metav1.Unix(2, 0)) },
		"labels":      func(p *corev1.Pod) { p.Labels = map[string]string{"app": "web"} },
		"annotations": func(p *corev1.Pod) { p.Annotations = map[string]string{"note": "7"} },
		"owners":      func(p *corev1.Pod) { p.OwnerReferences = []metav1.OwnerReference{{Name: "vm"}} },
		"node":        func(p *corev1.Pod) { p.Spec.NodeName = "node1" },
		"phase":       func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed },
	} {
		want := &corev1.Pod{}
		set(want)
		p := NewPod(want)
		if d := cmp.Diff(want, p.Unpack()); d != "" {
			t.Errorf("%s (-want +got):\n%s", field, d)
		}
		if p.Equal(NewPod(&corev1.Pod{})) || !p.Equal(NewPod(want.DeepCopy())) {
			t.Errorf("Equal is wrong about the %s", field)
		}
	}
}

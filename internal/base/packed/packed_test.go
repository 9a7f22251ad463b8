// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package packed

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kubevirt"
)

// FuzzMap checks that any keys and values come back as they were.
func FuzzMap(f *testing.F) {
	f.Add("app", "web", "", "")
	f.Add("a", `{"shop/lan":{"mac_address":"0a:00:00:00:00:01","n":0}}`, "b", "0")
	f.Add(`"0"`, `""0""`, "\x00\x00\x00\x01", `\"7\"`+"\xff")
	var many string
	for i := range 2 * maxCompared {
		many += fmt.Sprint(i, quote)
	}
	f.Add("a", many, "b", many)
	f.Fuzz(func(t *testing.T, key1, value1, key2, value2 string) {
		want := map[string]string{key1: value1, key2: value2}
		got := NewPod(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Labels:          want,
			Annotations:     want,
			OwnerReferences: []metav1.OwnerReference{{Name: value1, Controller: new(true)}},
		}}).Unpack()
		if !maps.Equal(got.Labels, want) || !maps.Equal(got.Annotations, want) {
			t.Errorf("%q came back as the labels %q and the annotations %q", want, got.Labels, got.Annotations)
		}
	})
}

func TestPodsOfVMsShareTheirTemplates(t *testing.T) {
	pack := func(name, address string) *Pod {
		pod := kubevirt.New("shop", name, "lan").Start("node1")
		pod.Annotations["k8s.ovn.org/pod-networks"] = fmt.Sprintf(`{"shop/lan":{"ip_address":%[1]q,"ip_addresses":[%[1]q]}}`, address)
		p := NewPod(pod)
		if d := cmp.Diff(pod.ObjectMeta, p.Unpack().ObjectMeta); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
		variables := p.text[p.variablesAt:]
		for _, repeated := range []string{name, address, string(pod.OwnerReferences[0].UID)} {
			if n := strings.Count(variables, repeated); n != 1 {
				t.Errorf("the variables %s have %s %d times, want once", variables, repeated, n)
			}
		}
		return p
	}
	a, b := pack("billing", "192.0.2.1/24"), pack("web-7", "2001:db8::17/64")
	if a.templates != b.templates {
		t.Errorf("the templates of %+v and %+v differ", a, b)
	}
}

func TestLabelsAreComparable(t *testing.T) {
	pack := func(label, annotation string) Map {
		return NewPod(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Labels:      map[string]string{"app": label},
			Annotations: map[string]string{"note": annotation},
		}}).Labels()
	}
	if pack("web1", "1") != pack("web1", "2") || pack("web1", "1") == pack("web2", "1") {
		t.Error("== doesn't compare the labels alone")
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

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"errors"
	"maps"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

// podStore returns a Source for an annotation, its store of pods, and the names that this has reported.
func podStore(key podnet.AnnotationKey) (*Source, *store, *[]string) {
	source := (&Source{followed: map[string]followed{}}).ForAnnotation(key)
	pods := source.followed["Pod"].store
	var changed []string
	pods.changed = func(_, name string) { changed = append(changed, name) }
	pods.filled = func() {}
	return source, pods, &changed
}

func podWith(labels, annotations map[string]string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web", Labels: labels, Annotations: annotations}}
}

func TestSourceLeavesOutPodsOfOthers(t *testing.T) {
	shared := func(value string) *corev1.Pod { return podWith(nil, map[string]string{podnet.Annotation: value}) }
	for name, tt := range map[string]struct {
		key  podnet.AnnotationKey
		pod  *corev1.Pod
		kept bool
	}{
		"no annotation":            {"", podWith(nil, nil), false},
		"only the default network": {"", shared(`{"default":{}}`), false},
		"a secondary network, too": {"", shared(`{"default":{},"shop/lan":{}}`), true},
		"only a secondary network": {"", shared(`{"shop/lan":{}}`), true},
		"unreadable":               {"", shared(`{"default":`), true},
		"the other key":            {podnet.OwnAnnotation, shared(`{"default":{},"shop/lan":{}}`), false},
		"the own key":              {podnet.OwnAnnotation, podWith(nil, map[string]string{podnet.OwnAnnotation: `{"shop/lan":{}}`}), true},
		"a virtual machine":        {"", podWith(map[string]string{"kubevirt.io": "virt-launcher"}, nil), true},
	} {
		t.Run(name, func(t *testing.T) {
			for how, put := range map[string]func(*store) error{
				"Add":     func(s *store) error { return s.Add(tt.pod) },
				"Replace": func(s *store) error { return s.Replace([]any{tt.pod}, "") },
				"Replace after Transformer": func(s *store) error {
					trimmed, _ := s.Transformer()(tt.pod)
					return s.Replace([]any{trimmed}, "")
				},
			} {
				source, pods, changed := podStore(tt.key)
				if err := put(pods); err != nil {
					t.Fatal(err)
				}
				if kept := source.Pod("shop", "web") != nil; kept != tt.kept || (len(*changed) > 0) != tt.kept {
					t.Errorf("%s: kept = %v, changed = %v, want kept = %v", how, kept, *changed, tt.kept)
				}
			}
		})
	}
}

// TestSourceKeepsPodAfterItsEntry checks that a pod can't get its port out of the policies by losing its annotation.
func TestSourceKeepsPodAfterItsEntry(t *testing.T) {
	source, pods, changed := podStore("")
	labels := map[string]string{"app": "web"}
	bare := podWith(labels, nil)
	for _, err := range []error{
		pods.Add(podWith(labels, map[string]string{podnet.Annotation: `{"shop/lan":{}}`})),
		pods.Update(bare),
		pods.Replace([]any{bare}, ""),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if pod := source.Pod("shop", "web"); pod == nil || !maps.Equal(pod.Labels, labels) || len(pod.Annotations) > 0 {
		t.Fatalf("the pod is %v", pod)
	}
	if err := pods.Delete(bare); err != nil {
		t.Fatal(err)
	}
	if pod := source.Pod("shop", "web"); pod != nil || len(*changed) != 4 {
		t.Errorf("after %d reports the pod is %v, want 4 and none", len(*changed), pod)
	}
}

// TestZonePacksPods checks that a zone's source returns the same pod as any other, and stores and reports an unchanged pod only once.
func TestZonePacksPods(t *testing.T) {
	central, centralPods, _ := podStore("")
	zone, zonePods, changed := podStore("")
	zone.zone = "node1"
	pod := podWith(map[string]string{"app": "web2"}, map[string]string{podnet.Annotation: `{"shop/lan":{"mac_address":"0a:00:00:00:00:01"}}`, "unread": "x"})
	if err := errors.Join(centralPods.Add(pod), zonePods.Add(pod)); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(central.Pod("shop", "web"), zone.Pod("shop", "web")); d != "" {
		t.Errorf("(-central +zone):\n%s", d)
	}
	first := zone.PackedPod("shop", "web")
	if err := zonePods.Replace([]any{pod.DeepCopy()}, ""); err != nil {
		t.Fatal(err)
	}
	if again := zone.PackedPod("shop", "web"); first == nil || again != first {
		t.Errorf("the packed pod is %p after the first list and %p after the second, want the same one", first, again)
	}
	pod.Labels = map[string]string{"app": "web3"}
	if err := zonePods.Update(pod); err != nil {
		t.Fatal(err)
	}
	if got := zone.Pod("shop", "web").Labels["app"]; got != "web3" || len(*changed) != 2 {
		t.Errorf("after %d reports the label is %q, want 2 and web3", len(*changed), got)
	}
}

func TestSourceKeepsAnnotationsThatAreRead(t *testing.T) {
	read := map[string]string{
		podnet.Annotation:                              `{"shop/lan":{}}`,
		podnet.SelectionAnnotation:                     "lan",
		"v1.multus-cni.io/default-network":             "lan",
		corev1.MirrorPodAnnotationKey:                  "static",
		"kubevirt.io/domain":                           "vm1",
		"kubevirt.io/migration-target-ready-timestamp": "now",
	}
	all := maps.Clone(read)
	all[corev1.LastAppliedConfigAnnotation] = "{}"
	got := keepForController(podWith(nil, all), "").pod().Annotations
	if d := cmp.Diff(read, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// TestPodCannotChooseItsRecordOfLabels covers the store behind a host's informer too, which keeps all other annotations.
func TestPodCannotChooseItsRecordOfLabels(t *testing.T) {
	_, watched, _ := podStore("")
	for name, pods := range map[string]*store{"watch": watched, "informer": newStore()} {
		pod := podWith(nil, map[string]string{podnet.Annotation: `{"shop/lan":{}}`, vmlabels.WantedAnnotation: `{"prefixes":["example.com/"]}`})
		got := unpack(pods.trim(pod)).Annotations
		if d := cmp.Diff(map[string]string{podnet.Annotation: `{"shop/lan":{}}`}, got); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}

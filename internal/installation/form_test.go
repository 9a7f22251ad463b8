// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package installation

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// recordedNode returns a node with the annotations of OVN-Kubernetes' master. v1.3 adds the zone.
func recordedNode(t *testing.T, name, zone string) metav1.ObjectMeta {
	t.Helper()
	data, err := os.ReadFile("testdata/node-annotations-master.json")
	if err != nil {
		t.Fatal(err)
	}
	node := metav1.ObjectMeta{Name: name}
	if err := json.Unmarshal(data, &node.Annotations); err != nil {
		t.Fatal(err)
	}
	if zone != "" {
		node.Annotations[nodeZone] = zone
	}
	return node
}

func TestFormFitsCluster(t *testing.T) {
	nodes := func(zones ...string) (all []metav1.ObjectMeta) {
		for i, zone := range zones {
			all = append(all, recordedNode(t, string(rune('a'+i)), zone))
		}
		return all
	}
	pod := func(namespace string, hostNetwork bool) []corev1.Pod {
		return []corev1.Pod{{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "p"}, Spec: corev1.PodSpec{HostNetwork: hostNetwork}}}
	}
	for name, c := range map[string]struct {
		nodes   []metav1.ObjectMeta
		pods    []corev1.Pod
		removed bool
		want    Form
		wrong   []Form
	}{
		"plain OVN with zones":          {nodes: []metav1.ObjectMeta{{Name: "a", Annotations: map[string]string{nodeZone: "a"}}}, want: InPlace},
		"master":                        {nodes: nodes("", ""), want: Interconnect, wrong: []Form{InPlace, Beside}},
		"v1.3 with interconnect":        {nodes: nodes("a", "b"), want: Interconnect, wrong: []Form{InPlace, Beside}},
		"v1.3, and a node joins":        {nodes: nodes("", "global"), want: Beside, wrong: []Form{InPlace, Interconnect}},
		"zones of several nodes":        {nodes: nodes("x", "x", "y"), wrong: []Form{InPlace}},
		"not started yet":               {pods: pod("ovn-kubernetes", true), wrong: []Form{InPlace}},
		"a tenant's pod":                {pods: pod("shop", true), want: InPlace},
		"removed":                       {nodes: nodes(""), pods: pod("shop", false), removed: true, want: InPlace},
		"said to be removed, too early": {nodes: nodes(""), pods: pod("network", true), removed: true, want: Interconnect, wrong: []Form{InPlace, Beside}},
	} {
		t.Run(name, func(t *testing.T) {
			found := DetectOVNKubernetes(c.nodes, c.pods, c.removed)
			if got := found.Form(); got != c.want {
				t.Errorf("Form() = %q, want %q", got, c.want)
			}
			for _, form := range []Form{InPlace, Beside, Interconnect} {
				err := found.Check(form)
				if (err != nil) != slices.Contains(c.wrong, form) {
					t.Errorf("Check(%s) = %v, want errors for %v", form, err, c.wrong)
				}
				if err != nil && !strings.Contains(err.Error(), string(c.want)) {
					t.Errorf("Check(%s) = %v, want it to name %s", form, err, c.want)
				}
			}
		})
	}
}

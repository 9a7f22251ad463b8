// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package noderesource

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/net/segment"
)

func TestNames(t *testing.T) {
	for want, on := range map[corev1.ResourceName]segment.Segment{
		"physnet.100":                      {PhysicalNetwork: "physnet", VLAN: 100},
		"physnet.100.untagged":             {PhysicalNetwork: "physnet.100"},
		"blue.layer2":                      {Overlay: "blue"},
		"c2e06df82a156f6dfc3eb07fddd162cc": {PhysicalNetwork: "a b", VLAN: 7},
	} {
		if got := NameOf(on); got != Prefix+want {
			t.Errorf("%s has the resource %s, want %s", on, got, Prefix+want)
		}
	}
}

// FuzzNames checks that no NAD can make the API reject a node's patch, which has the resources of all tenants.
func FuzzNames(f *testing.F) {
	for _, text := range []string{"physnet", "a/b", "-", "", strings.Repeat("x", 62)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		name := NameOf(segment.Segment{PhysicalNetwork: text, VLAN: 1})
		for _, key := range []string{"requests." + string(name), AnsweredLabel(name), AsksLabel(text)} {
			if errs := validation.IsQualifiedName(key); len(errs) > 0 {
				t.Errorf("%q: %v", key, errs)
			}
		}
	})
}

func FuzzReports(f *testing.F) {
	f.Add(`{"a":{"withheld":"CutOff","since":"2027-01-01T00:00:00Z","witness":"n1","missed":{"addr":"10.0.0.1"},"later":1}}`)
	f.Add(`[]`)
	rewrite := func(text string) string {
		node := &corev1.Node{}
		node.Annotations = map[string]string{Annotation: text}
		return ReportsOf(node).Format()
	}
	f.Fuzz(func(t *testing.T, text string) {
		if once := rewrite(text); rewrite(once) != once {
			t.Errorf("%s is rewritten as %s", once, rewrite(once))
		}
	})
}

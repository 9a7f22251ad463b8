// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package cudn

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
)

func TestWarningsSuggestAnnotation(t *testing.T) {
	const ranges = " is ignored (did you mean ovn-dhcp-ipam/static-ranges?)"
	for key, want := range map[string]string{
		"ovn-dhcp-ipam/static-ranges":    "",
		"ovn-dhcp/static-ranges":         ranges,
		"ovn-dchp-ipam/static-ranges":    ranges,
		"ovn-dhcp-ipam.io/static-ranges": ranges,
		"ovn-dhcp-ipam/staticRange":      ranges,
		"k8s.ovn.org/static-ranges":      ranges,
		"static-ranges":                  ranges,
		"ovn-dhcp/ipv6":                  " is ignored (did you mean ovn-dhcp-ipam/ipv6?)",
		"ovn-dhcp-ipam/color":            " is ignored",
		"example.com/static-ranges":      "",
		"meta.helm.sh/release-name":      "",
		"release":                        "",
	} {
		network := &v1.ClusterUserDefinedNetwork{}
		network.Annotations = map[string]string{key: "[]"}
		if want != "" {
			want = "unknown annotation " + key + want
		}
		if got := strings.Join(Warnings(network), "; "); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

func TestLabelledNADWarnings(t *testing.T) {
	nad := &metav1.ObjectMeta{
		Labels:          map[string]string{ServeLabel: "true"},
		Annotations:     map[string]string{AnnotationIPv6: "auto", "ovn-dhcp-ipam/relase": "never", "ovn-dhcp-ipam/static-ranges": "[]"},
		OwnerReferences: []metav1.OwnerReference{{Kind: Kind, Controller: new(true)}},
	}
	if got := LabelledNADWarnings(nad); len(got) != 2 || !strings.Contains(got[0], AnnotationRelease) || !strings.Contains(got[1], "NetworkGrant") {
		t.Errorf("got %q", got)
	}
}

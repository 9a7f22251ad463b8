// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

func TestMistypedEgressIsolatesBothDirections(t *testing.T) {
	const head = `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: lan}}
`
	for field, body := range map[string]string{
		"spec.egres": "spec: {podSelector: {}, egres: [{}]}",
		"egress":     "spec: {podSelector: {}}\negress: [{}]",
		"Spec":       "Spec: {podSelector: {}, egress: [{}]}",
	} {
		var u unstructured.Unstructured
		if err := yaml.Unmarshal([]byte(head+body), &u); err != nil {
			t.Fatal(err)
		}
		p, err := ParsePolicy(&u)
		if err == nil || !strings.HasPrefix(err.Error(), field+": ") {
			t.Errorf("%s: error = %v, want one about %s", body, err, field)
		}
		if !p.Isolates(Ingress) || !p.Isolates(Egress) {
			t.Errorf("%s: isolates ingress %v and egress %v, want both", body, p.Isolates(Ingress), p.Isolates(Egress))
		}
	}
}

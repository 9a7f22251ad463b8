// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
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

// crdSchema is the part of an OpenAPI schema that says which fields there are.
type crdSchema struct {
	Type                        string
	Properties                  map[string]crdSchema
	Items, AdditionalProperties *crdSchema
}

// example returns a value in which each field of the schema is set.
func (s crdSchema) example() any {
	switch {
	case s.Items != nil:
		return []any{s.Items.example()}
	case s.AdditionalProperties != nil:
		return map[string]any{"key": s.AdditionalProperties.example()}
	case s.Type == "object":
		fields := map[string]any{}
		for name, property := range s.Properties {
			fields[name] = property.example()
		}
		return fields
	case s.Type == "string":
		return "text"
	}
	return int64(1)
}

// TestTypesHoldCRDs checks that the structs keep each field of each version of the CRDs.
func TestTypesHoldCRDs(t *testing.T) {
	checkCRD[policySpec](t, "../../deploy/crds/k8s.cni.cncf.io_multi-networkpolicies.yaml")
	checkCRD[qosSpec](t, "../../deploy/crds/k8s.ovn.org_networkqoses.yaml")
}

func checkCRD[T any](t *testing.T, file string) {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct{ OpenAPIV3Schema crdSchema }
			}
		}
	}
	if err := yaml.Unmarshal(data, &crd); err != nil || len(crd.Spec.Versions) == 0 {
		t.Fatalf("%s: %d versions, error %v", file, len(crd.Spec.Versions), err)
	}
	for _, version := range crd.Spec.Versions {
		want := version.Schema.OpenAPIV3Schema.Properties["spec"].example()
		v := &validator{}
		spec := decodeSpec[T](v, map[string]any{"spec": want})
		if d := cmp.Diff(want, setFields(&spec)); d != "" || v.err() != nil {
			t.Errorf("%s: error %v, spec (-want +got):\n%s", file, v.err(), d)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"
)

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

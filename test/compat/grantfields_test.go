// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"sigs.k8s.io/yaml"
)

// schemaNode is the part of an OpenAPI schema that says which fields and values an object can have.
type schemaNode struct {
	Type                        string
	Enum, Required              []string
	Default                     any
	Properties                  map[string]schemaNode
	Items, AdditionalProperties *schemaNode
}

// TestGrantFields checks the CRD of NetworkGrant: its names and versions, and the type, values and default of each field.
// An optional field must stay optional. TestStoredDataInZones shows that the CRD's rules accept recorded grants.
func TestGrantFields(t *testing.T) {
	checkList(t, "grant-fields.txt", func(t *testing.T, source string) []string {
		var crd struct {
			Spec struct {
				Group, Scope string
				Names        struct {
					Kind, Plural           string
					ShortNames, Categories []string
				}
				Versions []struct {
					Name   string
					Served bool
					Schema struct{ OpenAPIV3Schema schemaNode }
				}
			}
		}
		must(t, yaml.Unmarshal(readFile(t, filepath.Join(source, "deploy/crds/ovn-dhcp-ipam.io_networkgrants.yaml")), &crd))
		names := crd.Spec.Names
		list := []string{fmt.Sprintf("kind %s.%s %s", names.Kind, crd.Spec.Group, crd.Spec.Scope)}
		for _, name := range slices.Concat([]string{names.Plural}, names.ShortNames, names.Categories) {
			list = append(list, "name "+name)
		}
		for _, version := range crd.Spec.Versions {
			if version.Served {
				list = append(list, version.Schema.OpenAPIV3Schema.describe(version.Name)...)
			}
		}
		return list
	})
}

// describe returns a line for each promise that a schema makes about the field at path, and about those below it.
func (n schemaNode) describe(path string) []string {
	list := []string{path + " " + n.Type}
	for _, value := range n.Enum {
		list = append(list, path+" may be "+value)
	}
	if n.Default != nil {
		list = append(list, fmt.Sprintf("%s defaults to %v", path, n.Default))
	}
	if n.Items != nil {
		list = append(list, n.Items.describe(path+"[]")...)
	}
	if n.AdditionalProperties != nil {
		list = append(list, n.AdditionalProperties.describe(path+".*")...)
	}
	for name, field := range n.Properties {
		list = append(list, field.describe(path+"."+name)...)
		if !slices.Contains(n.Required, name) {
			list = append(list, path+"."+name+" is optional")
		}
	}
	return list
}

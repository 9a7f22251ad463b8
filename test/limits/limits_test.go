// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

// Package limits compares the manual's table of limits with the readers of users' input, and with the CRDs.
package limits

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

var (
	tableRow = regexp.MustCompile(`(?m)^\| (.+) \| (.+) \| ([0-9,]+) \|$`)
	link     = regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)
)

// documented returns the limits in the manual, by the first two cells of their rows.
func documented(t *testing.T) map[string]int {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Lists and sizes")
	limits := map[string]int{}
	for _, cells := range tableRow.FindAllStringSubmatch(link.ReplaceAllString(section, "$1"), -1) {
		limits[cells[1]+": "+cells[2]], _ = strconv.Atoi(strings.ReplaceAll(cells[3], ",", ""))
	}
	return limits
}

func TestReadersHaveTheDocumentedLimits(t *testing.T) {
	limits := documented(t)
	if rows, tested := slices.Sorted(maps.Keys(limits)), slices.Sorted(maps.Keys(inputs)); !slices.Equal(rows, tested) {
		t.Fatalf("the manual has the rows\n%q\nbut there are inputs for\n%q", rows, tested)
	}
	for row, limit := range limits {
		t.Run(row, func(t *testing.T) {
			if err := inputs[row](t, limit); err != nil {
				t.Errorf("%d is rejected: %.500v", limit, err)
			}
			namesLimit := regexp.MustCompile(fmt.Sprintf(`(limit is|limit of|at most) %d\b`, limit))
			if err := inputs[row](t, limit+1); !namesLimit.MatchString(fmt.Sprint(err)) {
				t.Errorf("%d: got %.500v, want an error that names the limit", limit+1, err)
			}
		})
	}
}

// schema has the parts of a CRD's schema that lead to its lists.
type schema struct {
	Properties map[string]schema
	Items      *schema
	MaxItems   int
}

// addLists adds the maxItems of each list in a field, by the list's path. A list without one has 0.
func (s schema) addLists(to map[string]int, path string) {
	if s.Items != nil {
		to[path] = s.MaxItems
		s.Items.addLists(to, path+"[]")
	}
	for name, property := range s.Properties {
		property.addLists(to, strings.TrimPrefix(path+"."+name, "."))
	}
}

// TestCRDsHaveTheDocumentedLimits leaves out ClusterUserDefinedNetworks, whose limited lists a DHCP network can't have.
func TestCRDsHaveTheDocumentedLimits(t *testing.T) {
	limits := documented(t)
	for kind, file := range map[string]string{
		"NetworkGrant":       "ovn-dhcp-ipam.io_networkgrants.yaml",
		"NetworkQoS":         "k8s.ovn.org_networkqoses.yaml",
		"MultiNetworkPolicy": "k8s.cni.cncf.io_multi-networkpolicies.yaml",
	} {
		var crd struct {
			Spec struct {
				Versions []struct {
					Schema struct{ OpenAPIV3Schema schema }
				}
			}
		}
		text, err := os.ReadFile("../../deploy/crds/" + file)
		if err == nil {
			err = yaml.Unmarshal(text, &crd)
		}
		if err != nil {
			t.Fatal(err)
		}
		lists := map[string]int{}
		for _, version := range crd.Spec.Versions {
			version.Schema.OpenAPIV3Schema.Properties["spec"].addLists(lists, "")
		}
		if len(lists) == 0 {
			t.Errorf("the CRD of %s has no lists, so this test is outdated", kind)
		}
		for path, maxItems := range lists {
			want := limits[kind+": `"+path+"`"]
			if maxItems != want {
				t.Errorf("%s: %s has maxItems %d in the CRD, and the limit %d in the manual", kind, path, maxItems, want)
			}
			// The lists of the other kinds count as elements.
			if want == 0 && kind == "NetworkGrant" && !strings.Contains(path, "Selector.") {
				t.Errorf("%s: %s has no limit", kind, path)
			}
		}
	}
}

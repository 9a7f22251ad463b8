//go:build lab

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/grants/staticrange"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/manual"
)

// readExample returns the objects in a file of deploy/examples, after changes, which are pairs of an old and a new text. It
// returns the NetworkGrants apart, as a value of --static-ranges, because a test can't tell when all zones have read an object.
func readExample(t *testing.T, file string, changes ...string) (objects, ranges string) {
	t.Helper()
	w := &world{t: t}
	data := manual.ReadInDefault(w.t, "deploy/examples/"+file)
	var others []string
	for text := range strings.SplitSeq(strings.NewReplacer(changes...).Replace(data), "\n---\n") {
		object := &unstructured.Unstructured{}
		w.must(yaml.Unmarshal([]byte(text), object))
		if object.GetKind() != v1alpha1.NetworkGrantKind {
			others = append(others, text)
			continue
		}
		grant := staticrange.ParseObject(object)
		w.must(grant.Err)
		for _, item := range applianceItems(grant.Item) {
			line, err := json.Marshal(item)
			w.must(err)
			ranges += fmt.Sprintf("- %s\n", line)
		}
	}
	return strings.Join(others, "\n---\n"), ranges
}

// applianceItem is an item of --static-ranges.
type applianceItem struct {
	Network        string         `json:"network"`
	Namespaces     []string       `json:"namespaces"`
	Range          string         `json:"range,omitempty"`
	Subnet         netip.Prefix   `json:"subnet,omitzero"`
	RoutedPrefixes []netip.Prefix `json:"routedPrefixes,omitempty"`
	VirtualMACs    []string       `json:"virtualMACs,omitempty"`
	Stations       int            `json:"stations,omitempty"`
}

// applianceItems returns the items that are equal to a grant with privileges. Each has the routed prefixes of one family.
func applianceItems(grant staticrange.Item) (items []applianceItem) {
	granted := grant.Appliances[len(grant.Appliances)-1].Privileges // The rules of further subnets come first, and have none.
	for _, rule := range grant.Appliances {
		item := applianceItem{Network: grant.Network, Namespaces: grant.Namespaces, Subnet: rule.Subnet, VirtualMACs: rule.VirtualMACs, Stations: rule.Stations}
		if rule.Range != nil {
			item.Range = rule.Range.String()
			item.Subnet = rule.Range.Subnet
		}
		isOtherFamily := func(p netip.Prefix) bool { return p.Addr().BitLen() != item.Subnet.Addr().BitLen() }
		item.RoutedPrefixes = slices.DeleteFunc(slices.Clone(granted.RoutedPrefixes), isOtherFamily)
		if item.Subnet.IsValid() || item.Stations > 0 {
			items = append(items, item)
		}
	}
	return items
}

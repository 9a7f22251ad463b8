// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package staticrange

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1alpha1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

func TestGrantWithWrongType(t *testing.T) {
	grant := &unstructured.Unstructured{Object: map[string]any{"spec": map[string]any{"network": "lan"}}}
	const want = `network: Invalid value: "lan": must be an object`
	if err := ParseObject(grant).Err; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestConvertedItemsGrantTheSame(t *testing.T) {
	items, _ := ParseAnnotation(valid + applianceList + `
- {range: 10.4.0.0/28, subnet: 10.4.0.0/24, namespaces: [a], adopt: true}
- {range: 10.5.0.0/28, subnet: 10.5.0.0/24, namespaces: [a], adopt: true, keepFor: 90m, addressesPerNIC: 2, addressesPerNamespace: 3}`)
	var converted []Item
	for _, it := range items {
		object := &unstructured.Unstructured{Object: map[string]any{"spec": it.Spec(v1alpha1.NetworkReference{Name: "lan"})}}
		converted = append(converted, ParseObject(object).Item)
	}
	want, got := Merge(items), Merge(converted)
	if err := Mistakes(converted); err != nil || !reflect.DeepEqual(got.Ranges, want.Ranges) {
		t.Fatalf("got the ranges %#v and the error %v, want %#v", got.Ranges, err, want.Ranges)
	}
	for _, namespace := range []string{"edge", "vpn", "lab", "other"} {
		for _, virtual := range []string{"10.2.0.30", "10.2.0.31"} {
			request := &podnet.Static{Appliance: &podnet.Appliance{All: true}, Virtual: []netip.Addr{netip.MustParseAddr(virtual)}}
			answer := func(l List) string { return fmt.Sprint(l.Appliances.Grant(namespace, request, l.Ranges)) }
			if answer(got) != answer(want) {
				t.Errorf("%s with %s gets %s, want %s", namespace, virtual, answer(got), answer(want))
			}
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package kube

import (
	"maps"
	"reflect"
	"strconv"
	"testing"
)

// TestSharedLabels checks that equal labels become one map, and that each pod keeps its own labels even if there are more
// different ones than are remembered.
func TestSharedLabels(t *testing.T) {
	labels := newSharedLabels()
	for i := range 2 * len(labels.byHash) {
		want := map[string]string{"app": "web", "version": strconv.Itoa(i)}
		first, second := labels.share(maps.Clone(want)), labels.share(maps.Clone(want))
		if !maps.Equal(first, want) {
			t.Fatalf("labels %v have become %v", want, first)
		}
		if reflect.ValueOf(first).Pointer() != reflect.ValueOf(second).Pointer() {
			t.Fatalf("two pods have separate maps for the labels %v", want)
		}
	}
}

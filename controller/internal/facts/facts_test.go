// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package facts

import (
	"testing"
)

// TestEndedReadersAreForgotten checks that the reads of derivations that have ended are forgotten.
func TestEndedReadersAreForgotten(t *testing.T) {
	d := NewGraph(func(int) {})
	pods := NewMap[int, string](d, nil)
	for k := range 10_000 {
		d.Begin(k)
		d.Run(k, func() { pods.Get(k) })
		d.End(k)
	}
	if n := len(pods.by); n > 1024 {
		t.Errorf("%d reads are remembered, of no derivation", n)
	}
}

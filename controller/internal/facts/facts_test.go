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

// TestRepeatedReadsTakeNoMemory checks that the list of a fact's readers doesn't grow when the same derivations read it
// again or when short-lived ones do, and that it loses none.
func TestRepeatedReadsTakeNoMemory(t *testing.T) {
	const lasting = 100
	d := NewGraph(func(int) {})
	networks := NewMap[string, int](d, nil)
	read := func() { networks.Get("lan") }
	for i := range 100 * lasting {
		d.Run(i%lasting, read)
		d.Run(lasting+i, read)
		d.End(lasting + i)
	}
	if n := cap(*networks.by["lan"].readers.others); n > 4*lasting {
		t.Errorf("the list has room for %d readers, but there are only %d", n, lasting)
	}
	networks.Set("lan", 1, true)
	if due := d.TakeDue(); len(due) != lasting {
		t.Errorf("%d derivations are due, want %d", len(due), lasting)
	}
}

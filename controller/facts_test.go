// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// TestNotesEnd checks that the reads of derivations that have ended are forgotten.
func TestNotesEnd(t *testing.T) {
	d := newDerivations()
	pods := newFacts[string, *pod](d)
	for i := range 10_000 {
		k := portKey("ns/net", "ns", fmt.Sprint(i))
		d.begin(k)
		d.run(k, func() { pods.get(k.pod) })
		d.end(k)
	}
	if n := len(pods.by); n > 1024 {
		t.Errorf("%d reads are remembered, of no derivation", n)
	}
}

// TestManyWantOneMAC checks that a change of one pod makes only a few groups due, even if many other pods ask for the
// same MAC address.
func TestManyWantOneMAC(t *testing.T) {
	const pods = 100
	m := newMemory()
	m.set(t, netNAD)
	in := load(m, DefaultPluginType, "")
	set := func(i int, labels string) {
		name := fmt.Sprintf("p%d", i)
		m.set(t, strings.Replace(podYAML(name, mac1, ""), "metadata:", "metadata:\n  labels: {"+labels+"}", 1))
		in.setPod("ns/"+name, parsePod(m.Pod("ns", name), ""))
	}
	derive := func() (derived int) {
		for {
			keys := map[key]bool{}
			if in.deriveDue(keys); len(keys) == 0 {
				return derived
			}
			for k := range maps.Keys(keys) {
				in.derivations.run(k, func() { in.wrote(k, in.desired(k).rows) })
				derived++
			}
		}
	}
	for i := range pods {
		set(i, "")
	}
	derive()
	set(7, "a: b") // makes all due that read it before anybody had the address
	derive()
	set(7, "a: c")
	if n := derive(); n == 0 || n > 4 {
		t.Errorf("a change of one pod derives %d groups", n)
	}
}

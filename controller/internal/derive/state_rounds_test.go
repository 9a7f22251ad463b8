// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
)

// TestManyWantOneMAC checks that a change of one pod makes only a few groups due, even if many other pods ask for the
// same MAC address.
func TestManyWantOneMAC(t *testing.T) {
	const pods = 100
	m := source{}
	m.set(t, fixture.NAD)
	st := load(m, DefaultPluginType, "")
	set := func(i int, labels string) {
		name := fmt.Sprintf("p%d", i)
		m.set(t, strings.Replace(fixture.Pod(name, mac1, ""), "metadata:", "metadata:\n  labels: {"+labels+"}", 1))
		st.storePod("ns/"+name, input.ParsePod(m.pod("ns", name), ""))
	}
	derive := func() (derived int) {
		for {
			keys := map[rowgroup.Key]bool{}
			st.DeriveDue(keys)
			if len(keys) == 0 {
				return derived
			}
			for k := range maps.Keys(keys) {
				st.in.Derivations.Run(k, func() { st.RecordWrite(k, st.desiredRows(k).Rows) })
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

// TestUnselectedPortIsDerivedOnce checks that the memberships of a port need its rows only while a policy selects its pod.
func TestUnselectedPortIsDerivedOnce(t *testing.T) {
	const policy = `
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: web, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec: {podSelector: {matchLabels: {app: web}}}
`
	for labels, selected := range map[string]bool{"app: web": true, "app: db": false} {
		m := source{}
		m.set(t, fixture.NAD)
		m.set(t, policy)
		m.set(t, strings.Replace(fixture.Pod("p", mac1, "192.0.2.7/24"), "metadata:", "metadata:\n  labels: {"+labels+"}", 1))
		st := load(m, DefaultPluginType, "")
		port := rowgroup.Port("ns/net", "ns", "p")
		st.DeriveDue(map[rowgroup.Key]bool{port: true})
		_, derived := st.derivedPorts[port]
		if member := len(st.PortGroups(port)) > 0; derived != selected || member != selected {
			t.Errorf("with the label %s: derived = %t, in a port group = %t, want both %t", labels, derived, member, selected)
		}
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/policy"
)

// numbered formats the numbers below n, and joins them by commas.
func numbered(n int, format string) string {
	var texts []string
	for i := range n {
		texts = append(texts, fmt.Sprintf(format, i))
	}
	return strings.Join(texts, ",")
}

func policyOn(nads, name, rules string) string {
	return fmt.Sprintf(`
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: %s, annotations: {k8s.v1.cni.cncf.io/policy-for: %q}}
spec: {podSelector: {}, policyTypes: [Ingress, Egress], %s}`, name, nads, rules)
}

// wantIsolated checks how many ports the default denies of the network "net" have.
func wantIsolated(t *testing.T, st *State, ports int) {
	t.Helper()
	for _, d := range policy.Directions() {
		groups := st.desiredRows(rowgroup.Deny("net", "ns", d)).Rows.PortGroups
		if len(groups) == 0 || groups[0].Ports.Len() != ports {
			t.Errorf("the default deny for %s doesn't have %d ports", d, ports)
		}
	}
}

// namedPortRows returns how many port groups and address sets named ports have. It checks that no ACL lacks one.
func namedPortRows(t *testing.T, st *State) int {
	t.Helper()
	var have, used []string
	for k := range st.Keys() {
		rows := st.desiredRows(k).Rows
		for _, group := range rows.PortGroups {
			have = append(have, group.ExternalIDs["port-number"])
		}
		for _, set := range rows.AddressSets {
			have = append(have, set.ExternalIDs["port-number"])
		}
		for _, acl := range rows.ACLs {
			used = append(used, acl.ExternalIDs["port-number"])
		}
	}
	numbers := sets.New(have...)
	if !numbers.HasAll(used...) {
		t.Error("an ACL refers to a row that doesn't exist")
	}
	return numbers.Delete("").Len()
}

func TestRowsOfNamedPortsAreLimited(t *testing.T) {
	const names, pods = 900, 12
	for _, direction := range []string{"ingress", "egress"} {
		t.Run(direction, func(t *testing.T) {
			m := source{}
			m.set(t, fixture.NAD)
			m.set(t, policyOn("net", "large", direction+": [{ports: ["+numbered(names, "{port: p%d}")+"]}]"))
			m.set(t, policyOn("net", "small", direction+": [{ports: [{port: p899}]}]"))
			for i := 1; i <= pods; i++ {
				pod := fixture.Pod(fmt.Sprint("p", i), fmt.Sprintf("0a:00:00:00:00:%02d", i), fmt.Sprintf("192.0.2.%d/24", i))
				ports := numbered(names, "{name: p%d, containerPort: "+strconv.Itoa(i)+"%03[1]d}")
				m.set(t, strings.Replace(pod, "nodeName", "containers: [{ports: ["+ports+"]}], nodeName", 1))
			}
			st := load(m, DefaultPluginType, "")
			large := rowgroup.Policy(object.Named(object.KindPolicy, "ns/large"), "net")
			if rows := namedPortRows(t, st); rows > 1000 || len(st.desiredRows(large).Problems) != 1 {
				t.Errorf("over the limit, there are %d rows and the problems %v", rows, st.desiredRows(large).Problems)
			}
			wantIsolated(t, st, pods)

			for i := 2; i <= pods; i++ {
				st.SetPod(object.Pod(fmt.Sprint("ns/p", i)), nil)
			}
			st.DeriveDue(map[rowgroup.Key]bool{})
			if rows := namedPortRows(t, st); rows != names || len(st.desiredRows(large).Problems) > 0 {
				t.Errorf("within the limit, there are %d rows and the problems %v", rows, st.desiredRows(large).Problems)
			}
		})
	}
}

func TestCopiesOnManyNetworksAreLimited(t *testing.T) {
	const further = 10
	ports := "ports: [" + numbered(4900, "{port: 1%d}") + "]"
	for kind, text := range map[string]string{
		object.KindPolicy: policyOn("net,"+numbered(further, "n%d"), "large", "ingress: [{"+ports+"}]"),
		object.KindQoS: `
apiVersion: k8s.ovn.org/v1alpha1
kind: NetworkQoS
metadata: {namespace: ns, name: large}
spec:
  networkSelectors: [{networkSelectionType: NetworkAttachmentDefinitions, networkAttachmentDefinitionSelector: {}}]
  egress: [{dscp: 1, classifier: {` + ports + `}}]`,
	} {
		t.Run(kind, func(t *testing.T) {
			m := source{}
			m.set(t, text)
			m.set(t, fixture.NAD)
			m.set(t, fixture.Pod("p1", mac1, "192.0.2.1/24"))
			for i := range further {
				name := fmt.Sprint("n", i)
				m.set(t, strings.NewReplacer("name: net", "name: "+name, "ns/net", "ns/"+name, `"net"`, `"`+name+`"`).Replace(fixture.NAD))
			}
			st := load(m, DefaultPluginType, "")
			o := object.Named(kind, "ns/large")
			want := func(when string, rules, problems int) {
				t.Helper()
				rows := st.desiredRows(rowgroup.Policy(o, "net")).Rows
				status := st.TakePolicyStatus()[o]
				if got := len(rows.ACLs) + len(rows.QoS); got != rules || len(status.Problems) != problems {
					t.Errorf("%s, there are %d rules and the problems %v", when, got, status.Problems)
				}
			}
			want("over the limit", 0, 1)
			if kind == object.KindPolicy {
				wantIsolated(t, st, 1)
			}
			m.set(t, "{kind: NetworkAttachmentDefinition, metadata: {namespace: ns, name: n0}}")
			m.storeIn(st)
			st.DeriveDue(map[rowgroup.Key]bool{})
			want("with one network less", 1, 0)
		})
	}
}

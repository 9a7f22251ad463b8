// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/derived"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/vmlabels"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/growth"
)

// deriveAll stores objects, and runs rounds as if each write succeeded. It returns the last outcome of each group of rows.
func deriveAll(st *State, m source) map[rowgroup.Key]derived.Outcome {
	m.storeIn(st)
	outcomes := map[rowgroup.Key]derived.Outcome{}
	for st.HasDue() {
		st.BeginRound(time.Now())
		st.UpdateRanges()
		keys := map[rowgroup.Key]bool{}
		st.DeriveDue(keys)
		for k := range keys {
			_ = st.Derive(k, func(out derived.Outcome) bool { // The callers check the outcomes.
				outcomes[k] = out
				return !out.Rows.Empty()
			})
		}
		for k := range keys {
			st.RecordWrite(k, outcomes[k].Rows)
		}
	}
	return outcomes
}

func podWithEntries(name, labels, entries string) string {
	return fmt.Sprintf(`
kind: Pod
metadata: {namespace: ns, name: %s, uid: %[1]s, labels: {%s}, annotations: {k8s.ovn.org/pod-networks: '{%s}'}}
spec: {nodeName: n1}`, name, labels, entries)
}

// leasedEntry returns the i-th of some entries with different addresses. fields are further ones, each followed by a comma.
func leasedEntry(nadKey string, i int, fields string) string {
	return fmt.Sprintf(`%q:{%s"mac_address":"0a:00:00:00:01:%02x","ip_addresses":["10.0.%[3]d.1/8"],"ipam_mode":"dhcp","dhcp":{"state":"bound"}}`, nadKey, fields, i)
}

func TestCostOfAttachments(t *testing.T) {
	const vm = "vm.kubevirt.io/name: vm"
	for name, c := range map[string]struct{ labels, fields string }{
		"pod":                    {},
		"VM with its labels":     {vm, fmt.Sprintf(`"vm_labels":%s,`, vmlabels.Record{Prefixes: vmlabels.Prefixes{"example.com/"}})},
		"VM with unplugged NICs": {vm, `"node_problems":{"problems":[{"reason":"NICUnplugged","message":"gone"}]},`},
	} {
		t.Run(name, func(t *testing.T) {
			growth.AssertLinear(t, 200, func(n int) func() {
				m := source{}
				m.set(t, fixture.NAD)
				m.set(t, podWithEntries("p", c.labels, growth.List(n, func(i int) string { return leasedEntry(podnet.NADKey("ns/net", i), i, c.fields) })))
				return func() {
					last := rowgroup.Port(podnet.NADKey("ns/net", n-1), "ns", "p")
					if out := deriveAll(New(Options{PluginType: DefaultPluginType}), m)[last]; len(out.Rows.Ports) != 1 {
						t.Errorf("the last attachment has the outcome %+v, want a port", out)
					}
				}
			})
		})
	}
}

// TestCostOfVirtualIPs gives one pod many virtual IPs, and has a second one ask for them or claim them.
func TestCostOfVirtualIPs(t *testing.T) {
	const granted = `,"grant":{}`
	for name, c := range map[string]struct {
		namespace, answer string
		problems          bool
	}{
		"a further member":  {"ns", "", false},
		"another namespace": {"other", granted, true},
	} {
		t.Run(name, func(t *testing.T) {
			growth.AssertLinear(t, podnet.MaxVirtualAddrs, func(n int) func() {
				static := func(answer string) string {
					return fmt.Sprintf(`"static":{"virtual_ranges":["10.200.0.0-10.200.%d.%d"]%s},`, (n-1)/256, (n-1)%256, answer)
				}
				st := stateWithNetwork(t, nil)
				st.SetGrant("g0", grantObject(t, 0, "namespaces: [ns, other], ranges: [{addresses: 10.200.0.0/16, subnet: 10.0.0.0/8}]", ""))
				first, second := source{}, source{}
				first.set(t, podWithEntries("first", "", leasedEntry("ns/net", 1, static(granted))))
				second.set(t, strings.Replace(podWithEntries("second", "", leasedEntry("ns/net", 2, static(c.answer))), "namespace: ns", "namespace: "+c.namespace, 1))
				deriveAll(st, first)
				return func() {
					out := deriveAll(st, second)[rowgroup.Port("ns/net", c.namespace, "second")]
					if len(out.Rows.Ports) != 1 || (len(out.Problems) == n) != c.problems || (out.Edit == nil) != c.problems {
						t.Errorf("the second pod has %d ports and %d problems, and is answered: %v", len(out.Rows.Ports), len(out.Problems), out.Edit != nil)
					}
				}
			})
		})
	}
}

// TestCostOfNADs has a network with a pod on each of its NADs, of which half then want another topology.
func TestCostOfNADs(t *testing.T) {
	const localnet = `"topology":"localnet","ipam":{"type":"dhcp"}`
	const layer2 = `"topology":"layer2","subnets":"10.0.0.0/8","ipam":{"type":"dhcp","relay":{"server":"192.0.2.2","address":"192.0.2.50/24","nextHop":"192.0.2.1","nodes":["n1"]}}`
	nad := func(i int, settings string) string {
		return strings.NewReplacer("name: net", fmt.Sprint("name: net", i), "ns/net", fmt.Sprint("ns/net", i), localnet, settings).Replace(fixture.NAD)
	}
	growth.AssertLinear(t, 240, func(n int) func() {
		st, before, edits := New(Options{PluginType: DefaultPluginType}), source{}, source{}
		for i := range n {
			before.set(t, nad(i, localnet))
			before.set(t, podWithEntries(fmt.Sprint("p", i), "", leasedEntry(fmt.Sprint("ns/net", i), i, "")))
			if i%2 == 0 {
				edits.set(t, nad(i, layer2))
			}
		}
		deriveAll(st, before)
		return func() {
			deriveAll(st, edits)
			if edited, other := st.networks.NADs.Peek("ns/net0"), st.networks.NADs.Peek("ns/net1"); edited.Conf != nil || other.Conf == nil {
				t.Errorf("an edited NAD has the status %+v, and another %+v", edited, other)
			}
		}
	})
}

// TestCostOfPeers adds a policy with a peer for each pod, and checks that each pod joins its address set.
func TestCostOfPeers(t *testing.T) {
	growth.AssertLinear(t, 240, func(n int) func() {
		st := stateWithNetwork(t, nil)
		pods, policy := source{}, source{}
		for i := range n {
			pods.set(t, podWithEntries(fmt.Sprint("p", i), fmt.Sprint("app: a", i), leasedEntry("ns/net", i, "")))
		}
		deriveAll(st, pods)
		policy.set(t, `
apiVersion: k8s.cni.cncf.io/v1beta1
kind: MultiNetworkPolicy
metadata: {namespace: ns, name: p, annotations: {k8s.v1.cni.cncf.io/policy-for: net}}
spec:
  podSelector: {matchLabels: {app: a0}}
  ingress: [{from: [`+growth.List(n, func(i int) string { return fmt.Sprintf("{podSelector: {matchLabels: {app: a%d}}}", i) })+`]}]`)
		return func() {
			filled := 0
			for k, out := range deriveAll(st, policy) {
				if k.Kind == rowgroup.KindSet && out.Rows.AddressSets[0].Addresses.Len() == 1 {
					filled++
				}
			}
			if filled != n {
				t.Errorf("%d address sets have one address, want %d", filled, n)
			}
		}
	})
}

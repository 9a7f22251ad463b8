// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package derive

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/derive/input"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/fixture"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/object"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/internal/rowgroup"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

// dump returns the desired rows and the problems of all keys.
func dump(st *State) string {
	var rows nbdb.Rows
	var lines []string
	ofNADs, _ := st.TakeNADProblems()
	for _, p := range ofNADs {
		lines = append(lines, fmt.Sprintf("%s: %s: %s\n", p.Object, p.Reason, p.Message))
	}
	for name, p := range st.in.Objects.Pods.Parsed.All() {
		if st.in.Objects.LocationOf(p) != input.InOurZone {
			continue
		}
		for _, p := range p.AnnotationProblems(object.Pod(name)) {
			lines = append(lines, fmt.Sprintf("%s: %s: %s\n", p.Object, p.Reason, p.Message))
		}
	}
	for k := range st.Keys() {
		d := st.desiredRows(k)
		if k.IsSlots() { // package policy has their rows
			lines = append(lines, slotLines(k, d.Rows)...)
			continue
		}
		for i := range d.Rows.Switches {
			d.Rows.Switches[i].Owner = k.String()
		}
		for i := range d.Rows.Ports {
			d.Rows.Ports[i].Owner = k.String()
		}
		rows.Switches = append(rows.Switches, d.Rows.Switches...)
		rows.Ports = append(rows.Ports, d.Rows.Ports...)
		rows.PortGroups = append(rows.PortGroups, d.Rows.PortGroups...)
		rows.AddressSets = append(rows.AddressSets, d.Rows.AddressSets...)
		rows.ACLs = append(rows.ACLs, d.Rows.ACLs...)
		rows.QoS = append(rows.QoS, d.Rows.QoS...)
		rows.Routers = append(rows.Routers, d.Rows.Routers...)
		rows.RouterPorts = append(rows.RouterPorts, d.Rows.RouterPorts...)
		rows.RouterPolicies = append(rows.RouterPolicies, d.Rows.RouterPolicies...)
		rows.DHCPOptions = append(rows.DHCPOptions, d.Rows.DHCPOptions...)
		rows.Copps = append(rows.Copps, d.Rows.Copps...)
		rows.Meters = append(rows.Meters, d.Rows.Meters...)
		rows.MeterBands = append(rows.MeterBands, d.Rows.MeterBands...)
		if d.Keep {
			lines = append(lines, fmt.Sprintf("%s: stays as it is\n", k))
		}
		for _, p := range d.Problems {
			lines = append(lines, fmt.Sprintf("%s: %s: %s\n", p.Object, p.Reason, p.Message))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "") + rows.String()
}

// slotLines returns a line for each slot that isn't free.
func slotLines(k rowgroup.Key, rows nbdb.Rows) (lines []string) {
	for sets := range slices.Chunk(rows.AddressSets, 2) {
		if macs := slices.Sorted(sets[0].Addresses.All()); len(macs) > 0 {
			lines = append(lines, fmt.Sprintf("%s: %v may use %v\n", k, macs, slices.Sorted(sets[1].Addresses.All())))
		}
	}
	return lines
}

func TestDesired(t *testing.T) {
	fixture.Golden(t, "testdata/*.txt", func(t *testing.T, file string) string {
		s := sections(t, []byte(file))
		pluginType := DefaultPluginType
		if p := strings.TrimSpace(s["plugin"]); p != "" {
			pluginType = p
		}
		m := source{}
		m.set(t, s["objects"])
		head, _, _ := strings.Cut(file, "== want ==\n")
		return head + "== want ==\n" + dump(load(m, pluginType, strings.TrimSpace(s["zone"])))
	})
}

// TestDesiredInAnyOrder checks that the rows don't depend on the order in which objects arrive.
func TestDesiredInAnyOrder(t *testing.T) {
	data, err := os.ReadFile("testdata/mac.txt")
	if err != nil {
		t.Fatal(err)
	}
	s := sections(t, data)
	for range 20 { // each in another order, since source is a map
		m := source{}
		m.set(t, s["objects"])
		if d := cmp.Diff(s["want"], dump(load(m, DefaultPluginType, ""))); d != "" {
			t.Fatalf("desired (-want +got):\n%s", d)
		}
	}
}

// FuzzAnnotation gives a pod any annotation. Port names must stay unique, port security must match the addresses, and
// another pod must keep its port.
func FuzzAnnotation(f *testing.F) {
	f.Add(`{"ns/net":{"mac_address":"0a:00:00:00:00:01","ip_addresses":["192.0.2.7/24"],"ipam_mode":"dhcp"}}`)
	f.Add(`{"ns/net":{"mac_address":"0a:00:00:00:00:02","ip_addresses":null,"ipam_mode":"dhcp"},"ns/net/1":{"mac_address":"0a:00:00:00:00:02","ipam_mode":"dhcp"}}`)
	f.Add(`{"ns/net":null,"x":1,"ns/net/-1":{}}`)
	f.Add(`[]`)
	m := source{}
	m.set(f, fixture.NAD)
	m.set(f, fixture.Pod("steady", "0a:00:00:00:00:01", "192.0.2.1/24"))
	f.Fuzz(func(t *testing.T, annotation string) {
		st := load(m, DefaultPluginType, "")
		p := m.pod("ns", "steady")
		p.Name, p.UID = "zz", "uid-zz"
		p.Annotations = maps.Clone(p.Annotations)
		p.Annotations["k8s.ovn.org/pod-networks"] = annotation
		st.storePod("ns/zz", input.ParsePod(p, ""))
		names := map[string]bool{}
		for k := range st.Keys() {
			for _, port := range st.desiredRows(k).Rows.Ports {
				if names[port.Name] {
					t.Errorf("two ports %s", port.Name)
				}
				names[port.Name] = true
				if !k.IsPort() {
					continue
				}
				held := port.Addresses
				if len(held) == 1 && !strings.Contains(held[0], " ") {
					held = []string{held[0] + " 0.0.0.0"}
					if len(st.desiredRows(k).Rows.ACLs) > 0 { // only a guarded port may be open
						held[0] += "/0"
					}
				}
				if len(port.Addresses) != 1 || !slices.Equal(held, port.PortSecurity) || !macFirst(port.Addresses[0]) {
					t.Errorf("port %s has addresses %q, port security %q", port.Name, port.Addresses, port.PortSecurity)
				}
			}
		}
		if !names["ns.net_ns_steady"] {
			t.Error("the port of another pod is gone")
		}
	})
}

func macFirst(s string) bool {
	mac, _, _ := strings.Cut(s, " ")
	return len(mac) == 17 && strings.Count(mac, ":") == 5
}

// FuzzNAD adds a NAD with any configuration. The existing network must not change, and no two switches may have the
// same name.
func FuzzNAD(f *testing.F) {
	f.Add(`{"name":"other","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/other","topology":"localnet","ipam":{"type":"dhcp"}}`)
	f.Add(`{"name":"net","type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/other","topology":"localnet","vlanID":7,"ipam":{"type":"dhcp"}}`)
	f.Add(`{"name":"NET","plugins":[{"type":"ovn-k8s-cni-overlay","netAttachDefName":"ns/other","topology":"localnet","ipam":{"type":"dhcp"}}]}`)
	f.Add(`{"name":"a/b","type":"ovn-k8s-cni-overlay"`)
	m := source{}
	m.set(f, fixture.NAD)
	m.set(f, fixture.Pod("steady", "0a:00:00:00:00:01", "192.0.2.1/24"))
	steady := rowgroup.Port("ns/net", "ns", "steady")
	st := load(m, DefaultPluginType, "")
	network, port := st.desiredRows(rowgroup.Network("net")).Rows, st.desiredRows(steady).Rows
	if network.Empty() || port.Empty() {
		f.Fatal("the network that is there has no rows")
	}
	other := &unstructured.Unstructured{Object: map[string]any{"kind": object.KindNAD}}
	other.SetNamespace("ns")
	other.SetName("other")
	other.SetCreationTimestamp(metav1.Unix(1_800_000_000, 0))
	f.Fuzz(func(t *testing.T, config string) {
		u := other.DeepCopy()
		u.Object["spec"] = map[string]any{"config": config}
		m[object.Ref{Kind: object.KindNAD, Namespace: "ns", Name: "other"}] = u
		st := load(m, DefaultPluginType, "")
		names := map[string]bool{}
		for k := range st.Keys() {
			if again, ok := rowgroup.Parse(k.String()); k.HasRows() && (!ok || again != k) {
				t.Errorf("key %q is read as %q", k, again)
			}
			for _, s := range st.desiredRows(k).Rows.Switches {
				if names[s.Name] {
					t.Errorf("two switches %s", s.Name)
				}
				names[s.Name] = true
			}
		}
		for k, want := range map[rowgroup.Key]nbdb.Rows{rowgroup.Network("net"): network, steady: port} {
			if got := st.desiredRows(k).Rows; got.String() != want.String() {
				t.Errorf("%s is\n%s\nit was\n%s", k, got, want)
			}
		}
	})
}

// sections splits a golden file at its "== name ==" lines.
func sections(t testing.TB, data []byte) map[string]string {
	t.Helper()
	out := map[string]string{}
	name := ""
	for line := range bytes.Lines(data) {
		if text := strings.TrimSpace(string(line)); strings.HasPrefix(text, "== ") && strings.HasSuffix(text, " ==") {
			name = strings.Trim(text, "= ")
			continue
		}
		out[name] += string(line)
	}
	return out
}

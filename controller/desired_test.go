// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package controller

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/controller/policy"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
)

var update = flag.Bool("update", false, "write the golden files anew")

// load returns inputs with the objects of a source.
func load(m *memory, pluginType, zone string) *inputs {
	in := newInputs(pluginType, zone, "")
	for o, u := range m.objects {
		switch o.kind {
		case kindPod:
			in.setPod(o.namespace+"/"+o.name, parsePod(m.Pod(o.namespace, o.name), ""))
		case kindNAD:
			in.objects.nads.set(o.namespace+"/"+o.name, parseNAD(u, pluginType), true)
		case kindNode:
			in.objects.nodes.set(o.name, parseNode(m.Node(o.name)), true)
		}
	}
	in.deriveDue(map[key]bool{})
	return in
}

// dump returns the desired rows and the problems of all keys.
func dump(in *inputs) string {
	var rows nbdb.Rows
	var lines []string
	for _, p := range in.nadProblems() {
		lines = append(lines, fmt.Sprintf("%s: %s: %s\n", p.object, p.reason, p.message))
	}
	for name, p := range in.objects.pods.all() {
		if in.objects.placeOf(p) != here {
			continue
		}
		for _, p := range p.problems(podObject(name)) {
			lines = append(lines, fmt.Sprintf("%s: %s: %s\n", p.object, p.reason, p.message))
		}
	}
	for k := range in.derivations.rowKeys() {
		d := in.desired(k)
		for i := range d.rows.Switches {
			d.rows.Switches[i].Owner = k.String()
		}
		for i := range d.rows.Ports {
			d.rows.Ports[i].Owner = k.String()
		}
		rows.Switches = append(rows.Switches, d.rows.Switches...)
		rows.Ports = append(rows.Ports, d.rows.Ports...)
		rows.PortGroups = append(rows.PortGroups, d.rows.PortGroups...)
		rows.AddressSets = append(rows.AddressSets, d.rows.AddressSets...)
		rows.ACLs = append(rows.ACLs, d.rows.ACLs...)
		rows.QoS = append(rows.QoS, d.rows.QoS...)
		rows.Routers = append(rows.Routers, d.rows.Routers...)
		rows.RouterPorts = append(rows.RouterPorts, d.rows.RouterPorts...)
		rows.RouterPolicies = append(rows.RouterPolicies, d.rows.RouterPolicies...)
		rows.DHCPOptions = append(rows.DHCPOptions, d.rows.DHCPOptions...)
		if d.keep {
			lines = append(lines, fmt.Sprintf("%s: stays as it is\n", k))
		}
		for _, p := range d.problems {
			lines = append(lines, fmt.Sprintf("%s: %s: %s\n", p.object, p.reason, p.message))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "") + rows.String()
}

// golden compares each matching file with what got returns for it. With -update, it writes the file anew.
func golden(t *testing.T, pattern string, got func(t *testing.T, file string) string) {
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("golden files %v: %v", files, err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			now := got(t, string(want))
			if *update {
				if err := os.WriteFile(file, []byte(now), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if d := cmp.Diff(string(want), now); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

func TestDesired(t *testing.T) {
	golden(t, "testdata/*.txt", func(t *testing.T, file string) string {
		s := sections(t, []byte(file))
		pluginType := DefaultPluginType
		if p := strings.TrimSpace(s["plugin"]); p != "" {
			pluginType = p
		}
		m := newMemory()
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
	for range 20 { // each in another order, since memory is a map
		m := newMemory()
		m.set(t, s["objects"])
		if d := cmp.Diff(s["want"], dump(load(m, DefaultPluginType, ""))); d != "" {
			t.Fatalf("desired (-want +got):\n%s", d)
		}
	}
}

func TestKey(t *testing.T) {
	for _, k := range []key{
		networkKey("net-1"),
		portKey("ns/n", "ns", "p"),
		portKey("ns/n/12", "other", "p.q"),
		denyKey("a/b", "ns", policy.Egress),
		setKey("net", "a123"),
		policyKey(object{kindPolicy, "ns", "p"}, "net"),
		policyKey(object{kindQoS, "ns", "q"}, "a/b"),
	} {
		if got, ok := parseKey(k.String()); !ok || got != k {
			t.Errorf("parseKey(%q) = %+v, %v", k, got, ok)
		}
	}
	for _, owner := range []string{"", "network/", "port/", "port/a/b/c", "port/a/b/0/c/d", "port/a/b/01/c/d", "port/a/b/x/c/d", "port/a/b/1/2/c/d", "port//b/c/d", "set/x", "deny/net/ns", "policy//ns/name", "fence"} {
		if got, ok := parseKey(owner); ok {
			t.Errorf("parseKey(%q) = %+v, want none", owner, got)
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
	m := newMemory()
	m.set(f, netNAD)
	m.set(f, podYAML("steady", "0a:00:00:00:00:01", "192.0.2.1/24"))
	f.Fuzz(func(t *testing.T, annotation string) {
		in := load(m, DefaultPluginType, "")
		p := m.Pod("ns", "steady")
		p.Name, p.UID = "zz", "uid-zz"
		p.Annotations = maps.Clone(p.Annotations)
		p.Annotations["k8s.ovn.org/pod-networks"] = annotation
		in.setPod("ns/zz", parsePod(p, ""))
		names := map[string]bool{}
		for k := range in.derivations.rowKeys() {
			for _, port := range in.desired(k).rows.Ports {
				if names[port.Name] {
					t.Errorf("two ports %s", port.Name)
				}
				names[port.Name] = true
				if !k.isPort() {
					continue
				}
				held := port.Addresses
				if len(held) == 1 && !strings.Contains(held[0], " ") {
					held = []string{held[0] + " 0.0.0.0"}
					if len(in.desired(k).rows.ACLs) > 0 { // only a guarded port may be open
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
	m := newMemory()
	m.set(f, netNAD)
	m.set(f, podYAML("steady", "0a:00:00:00:00:01", "192.0.2.1/24"))
	steady := portKey("ns/net", "ns", "steady")
	in := load(m, DefaultPluginType, "")
	network, port := in.desired(networkKey("net")).rows, in.desired(steady).rows
	if network.Empty() || port.Empty() {
		f.Fatal("the network that is there has no rows")
	}
	other := &unstructured.Unstructured{Object: map[string]any{"kind": kindNAD}}
	other.SetNamespace("ns")
	other.SetName("other")
	other.SetCreationTimestamp(metav1.Unix(1_800_000_000, 0))
	f.Fuzz(func(t *testing.T, config string) {
		u := other.DeepCopy()
		u.Object["spec"] = map[string]any{"config": config}
		m.put(object{kindNAD, "ns", "other"}, u)
		in := load(m, DefaultPluginType, "")
		names := map[string]bool{}
		for k := range in.derivations.rowKeys() {
			if again, ok := parseKey(k.String()); k.isRows() && (!ok || again != k) {
				t.Errorf("key %q is read as %q", k, again)
			}
			for _, s := range in.desired(k).rows.Switches {
				if names[s.Name] {
					t.Errorf("two switches %s", s.Name)
				}
				names[s.Name] = true
			}
		}
		for k, want := range map[key]nbdb.Rows{networkKey("net"): network, steady: port} {
			if got := in.desired(k).rows; got.String() != want.String() {
				t.Errorf("%s is\n%s\nit was\n%s", k, got, want)
			}
		}
	})
}

// FuzzOwner parses external_ids that others may have changed. What is accepted must be written the same way.
func FuzzOwner(f *testing.F) {
	for _, owner := range []string{"network/a/b", "port/ns/net/1/ns/web", "set/net/x", "policy/net/ns/p", "deny/net/ns/Ingress", "qos//ns/q", "port/a"} {
		f.Add(owner, `{"physicalNetworkName":"p","mtu":1400}`)
	}
	f.Fuzz(func(t *testing.T, owner, text string) {
		if k, ok := parseKey(owner); ok && k.String() != owner {
			t.Errorf("%q is read as %q", owner, k)
		}
		if s := parseSettings(text); parseSettings(s.String()) != s {
			t.Errorf("%q is read as %+v", text, s)
		}
	})
}

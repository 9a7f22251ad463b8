// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/nbdb"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var update = flag.Bool("update", false, "write the golden files anew")

// testNetwork is the network that objects are compiled for. Objects with the label network: dual-stack are compiled
// for dualStack, which also has IPv6.
var (
	testNetwork = Network{Name: "tenant-net", IDPrefix: "k8s.ovn.org/"}
	dualStack   = Network{Name: "tenant-net", IDPrefix: "k8s.ovn.org/", IPv6: true}
)

func networkFor(u *unstructured.Unstructured) Network {
	if u.GetLabels()["network"] == "dual-stack" {
		return dualStack
	}
	return testNetwork
}

func object(t testing.TB, text string) *unstructured.Unstructured {
	t.Helper()
	u := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(text), &u.Object); err != nil {
		t.Fatal(err)
	}
	return u
}

// inputs returns the objects of the golden files, by name.
func inputs(t testing.TB) map[string]*unstructured.Unstructured {
	t.Helper()
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("golden files %v: %v", files, err)
	}
	out := map[string]*unstructured.Unstructured{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		out[strings.TrimSuffix(filepath.Base(file), ".yaml")] = object(t, string(data))
	}
	return out
}

// compile returns what an object compiles to, and a text with its errors, pods and directions.
func compile(u *unstructured.Unstructured) (Compiled, string) {
	var b strings.Builder
	tell := func(pods *Selector, err error) {
		if err != nil {
			fmt.Fprintf(&b, "error: %v\n", err)
		}
		if pods != nil {
			fmt.Fprintf(&b, "pods: %s\n", pods.Key())
		}
	}
	if u.GetKind() == "NetworkQoS" {
		q, err := ParseQoS(u)
		if err != nil {
			tell(nil, err)
			return Compiled{}, b.String()
		}
		tell(q.Pods, nil)
		return q.Compile(networkFor(u)), b.String()
	}
	p, err := ParsePolicy(u)
	tell(p.Pods, err)
	fmt.Fprintf(&b, "networks: %s\n", strings.Join(p.NADs, " "))
	for _, d := range Directions() {
		if p.Isolates(d) {
			fmt.Fprintf(&b, "isolates: %s\n", d)
		}
	}
	c := p.Compile(networkFor(u))
	if u.GetLabels()["pods"] == "migrated" {
		for _, phase := range MigrationPhases() {
			migrated := p.MigratedRows(networkFor(u), phase, c, func(string) []int { return []int{8080} })
			c.Rows.PortGroups = append(c.Rows.PortGroups, migrated.PortGroups...)
			c.Rows.ACLs = append(c.Rows.ACLs, migrated.ACLs...)
		}
	}
	return withNumber(c, 8080), b.String()
}

// withNumber returns a policy's rows and sets for pods in which all named ports have one number.
func withNumber(c Compiled, number int) Compiled {
	c.Rows, _ = c.Resolve(func(string) []int { return []int{number} }) // the rows are valid in any case
	for i, s := range c.Sets {
		if s.IsTemplate() {
			c.Sets[i].Row = s.ForNumber(number)
		}
	}
	return c
}

// rows returns the rows of an object, with the address sets that they refer to.
func (c Compiled) rows() nbdb.Rows {
	out := c.Rows
	for _, s := range c.Sets {
		out.AddressSets = append(out.AddressSets, s.Row)
	}
	return out
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name+".rows")
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(want), got); d != "" {
		t.Errorf("%s (-want +got):\n%s", file, d)
	}
}

// TestCompile compares what the objects in testdata/*.yaml compile to with the files *.rows.
func TestCompile(t *testing.T) {
	for name, u := range inputs(t) {
		t.Run(name, func(t *testing.T) {
			c, told := compile(u)
			golden(t, name, told+c.rows().String())
		})
	}
}

func TestNetworkRows(t *testing.T) {
	for name, rows := range networkRows() {
		t.Run(name, func(t *testing.T) { golden(t, name, rows.String()) })
	}
}

// networkRows returns the rows of a network that belong to no object.
func networkRows() map[string]nbdb.Rows {
	return map[string]nbdb.Rows{
		"default-deny-ingress":            testNetwork.DefaultDeny("ns", Ingress),
		"default-deny-egress":             testNetwork.DefaultDeny("ns", Egress),
		"unknown-server":                  testNetwork.UnknownServerRows("ns"),
		"migrated-deny-ingress-one-way":   testNetwork.MigratedDeny("ns", Ingress, PickingUp, true),
		"picked-up-deny-egress-one-way":   testNetwork.MigratedDeny("ns", Egress, PickedUp, true),
		"migrated-deny-egress":            testNetwork.MigratedDeny("ns", Egress, PickingUp, false),
		"guard-pods":                      {ACLs: testNetwork.PodGuard(podnet.SwitchName(testNetwork.Name), "physical", false)},
		"dual-stack-default-deny-ingress": dualStack.DefaultDeny("ns6", Ingress),
		"dual-stack-default-deny-egress":  dualStack.DefaultDeny("ns6", Egress),
		"dual-stack-guard-pods":           {ACLs: dualStack.PodGuard(podnet.SwitchName(testNetwork.Name), "physical", false)},
		"guard-guests":                    testNetwork.GuestGuard(podnet.SwitchName(testNetwork.Name), "physical"),
		"dual-stack-guard-guests":         {ACLs: dualStack.GuestGuard(podnet.SwitchName(testNetwork.Name), "physical").ACLs},
		"guard-leasing-guests":            testNetwork.LeasingGuestGuard(podnet.SwitchName(testNetwork.Name), "physical"),
		"guard-slots":                     testNetwork.GuestSlots(podnet.SwitchName(testNetwork.Name), []Slot{{"0a:00:00:00:00:01", []string{"10.0.0.7"}}, {}}),
		"guard-asking-port":               {ACLs: testNetwork.AskingPort(podnet.SwitchName(testNetwork.Name), "pod1")},
	}
}

// TestIDPrefix checks that with another prefix, no row has the key by which OVN-Kubernetes finds its own rows.
func TestIDPrefix(t *testing.T) {
	n := Network{Name: "net", IDPrefix: "ovn-dhcp-ipam/"}
	for _, rows := range []nbdb.Rows{n.DefaultDeny("ns", Ingress), n.MigratedDeny("ns", Egress, PickingUp, false)} {
		ids := rows.PortGroups[0].ExternalIDs
		if _, ok := ids[nbdb.NetworkKey]; ok || ids["ovn-dhcp-ipam/network"] != "net" {
			t.Errorf("external_ids %v", ids)
		}
	}
}

// TestExamples checks that the policies and QoS in deploy/examples are valid.
func TestExamples(t *testing.T) {
	files, err := filepath.Glob("../../deploy/examples/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	compiled := 0
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for text := range strings.SplitSeq(string(data), "\n---\n") {
			u := object(t, text)
			switch u.GetKind() {
			case "MultiNetworkPolicy":
				_, err = ParsePolicy(u)
			case "NetworkQoS":
				_, err = ParseQoS(u)
			default:
				continue
			}
			if err != nil {
				t.Errorf("%s: %v", file, err)
			}
			compiled++
		}
	}
	if compiled == 0 {
		t.Errorf("no examples in %v", files)
	}
}

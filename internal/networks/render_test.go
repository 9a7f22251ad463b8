// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package networks

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	v1 "github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/api/v1"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/config/cudn"
	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/podnet"
)

var update = flag.Bool("update", false, "write the golden files anew")

// read reads a network from a file.
func read(t *testing.T, file string) *v1.ClusterUserDefinedNetwork {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	network := &v1.ClusterUserDefinedNetwork{}
	if err := yaml.UnmarshalStrict(data, network); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return network
}

// TestRender checks that the networks of testdata/*.yaml get the NADs that OVN-Kubernetes would make, and that the
// daemons accept these.
func TestRender(t *testing.T) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("networks %v: %v", files, err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(file, ".yaml")
		t.Run(filepath.Base(name), func(t *testing.T) {
			network := read(t, file)
			if !cudn.Served(network) {
				t.Fatal("the network is not served")
			}
			nad := cudn.Render(network, "lab", "ovn-k8s-cni-overlay")
			if _, err := podnet.ParseNetConf([]byte(nad.Spec.Config)); err != nil {
				t.Error(err)
			}
			got, err := yaml.Marshal(nad)
			if err != nil {
				t.Fatal(err)
			}
			if *update {
				if err := os.WriteFile(name+".nad", got, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(name + ".nad")
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(string(want), string(got)); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}

// TestRestore checks which changes to a NAD are undone, and which stay.
func TestRestore(t *testing.T) {
	want := cudn.Render(read(t, "testdata/cameras.yaml"), "lab", "ovn-k8s-cni-overlay")
	for _, test := range []struct {
		name    string
		change  func(nad *podnet.NetworkAttachmentDefinition)
		changed bool
	}{
		{"nothing", func(*podnet.NetworkAttachmentDefinition) {}, false},
		{"config", func(nad *podnet.NetworkAttachmentDefinition) { nad.Spec.Config = "{}" }, true},
		{"label removed", func(nad *podnet.NetworkAttachmentDefinition) { nad.Labels = nil }, true},
		{"label added", func(nad *podnet.NetworkAttachmentDefinition) {
			nad.Labels = map[string]string{"use": "cameras", cudn.Label: "", "mine": "too"}
		}, true},
		{"annotation added", func(nad *podnet.NetworkAttachmentDefinition) {
			nad.Annotations = map[string]string{"note": "hall two", "mine": "too"}
		}, true},
		{"annotation of a program added", func(nad *podnet.NetworkAttachmentDefinition) {
			nad.Annotations = map[string]string{"note": "hall two", "k8s.ovn.org/network-id": "7"}
		}, false},
		{"finalizer and owner", func(nad *podnet.NetworkAttachmentDefinition) { nad.Finalizers, nad.OwnerReferences = nil, nil }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			nad := *want
			test.change(&nad)
			got, changed := restore(&nad, want)
			if changed != test.changed {
				t.Errorf("changed: %t", changed)
			}
			if got.Spec != want.Spec || cmp.Diff(want.Labels, got.Labels) != "" || got.Annotations["note"] != "hall two" || got.Annotations["mine"] != "" ||
				got.Annotations["k8s.ovn.org/network-id"] != nad.Annotations["k8s.ovn.org/network-id"] {
				t.Errorf("got %+v", got)
			}
		})
	}
}

// FuzzRender renders any network that JSON can express, since the CRD of another version may allow more than ours.
func FuzzRender(f *testing.F) {
	files, err := filepath.Glob("testdata/*.yaml")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		if data, err = yaml.YAMLToJSON(data); err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Add([]byte(`{"spec":{"network":{"topology":"Localnet","localnet":{"vlan":{},"ipam":{"mode":"DHCP"}}}}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		network := &v1.ClusterUserDefinedNetwork{}
		if json.Unmarshal(data, network) != nil || !cudn.Served(network) {
			return
		}
		nad := cudn.Render(network, "lab", "ovn-k8s-cni-overlay")
		if again, changed := restore(nad, cudn.Render(network, "lab", "ovn-k8s-cni-overlay")); changed {
			t.Errorf("%s: restored to %+v", data, again)
		}
	})
}

func TestCheck(t *testing.T) {
	network := read(t, "testdata/ipv6.yaml")
	if err := cudn.Check(network); err != nil {
		t.Error(err)
	}
	network.Annotations[cudn.AnnotationIPv6] = "on"
	if err := cudn.Check(network); err == nil || !strings.Contains(err.Error(), `ovn-dhcp-ipam/ipv6: Invalid value: "on"`) {
		t.Errorf("error %v", err)
	}
}

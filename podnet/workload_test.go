// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package podnet

import (
	"maps"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestVMName(t *testing.T) {
	for _, test := range []struct {
		labels, annotations map[string]string
		want                string
	}{
		{nil, nil, ""},
		{map[string]string{"app": "web"}, map[string]string{"kubevirt.io/domain": "vm1"}, ""},
		{map[string]string{"kubevirt.io": "virt-handler"}, nil, ""},
		{map[string]string{"kubevirt.io": "virt-launcher"}, nil, "pod"},
		{map[string]string{"kubevirt.io": "virt-launcher"}, map[string]string{"kubevirt.io/domain": "vm1"}, "vm1"},
		{map[string]string{"vm.kubevirt.io/name": "vm1"}, nil, "vm1"},
		{map[string]string{"vm.kubevirt.io/name": "vm1"}, map[string]string{"kubevirt.io/domain": "vm1-long"}, "vm1-long"},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pod", Labels: test.labels, Annotations: test.annotations}}
		if got := VMName(pod); got != test.want {
			t.Errorf("labels %v, annotations %v: got %q", test.labels, test.annotations, got)
		}
	}
}

func TestVMLabels(t *testing.T) {
	for _, test := range []struct{ labels, want map[string]string }{
		{map[string]string{"app": "web"}, nil},
		{map[string]string{"kubevirt.io": "virt-handler"}, nil},
		{map[string]string{"kubevirt.io": "virt-launcher", "app": "web"}, map[string]string{"kubevirt.io": "virt-launcher"}},
		{map[string]string{"kubevirt.io": "virt-launcher", "vm.kubevirt.io/name": "vm1"}, map[string]string{"vm.kubevirt.io/name": "vm1"}},
		{map[string]string{"vm.kubevirt.io/name": "vm1", "app": "web"}, map[string]string{"vm.kubevirt.io/name": "vm1"}},
	} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pod", Labels: test.labels}}
		if got := VMLabels(pod); !maps.Equal(got, test.want) {
			t.Errorf("labels %v: got %v, want %v", test.labels, got, test.want)
		}
	}
}

func TestSameLink(t *testing.T) {
	link := func(name, topology string, vlan int) NIC {
		conf := NetConf{Topology: topology, PhysicalNetworkName: "physnet", VLANID: vlan}
		conf.Name = name
		return conf.Link()
	}
	lan, blue := link("lan", TopologyLocalnet, 7), link("blue", TopologyLayer2, 7)
	for name, test := range map[string]struct {
		a, b NIC
		want bool
	}{
		"a stored NIC without topology": {lan, NIC{Network: "lan", PhysicalNetwork: "physnet", VLAN: 7}, true},
		"networks on one VLAN":          {lan, link("twin", TopologyLocalnet, 7), true},
		"networks on two VLANs":         {lan, link("other", TopologyLocalnet, 8), false},
		"an overlay with a new uplink":  {blue, link("blue", TopologyLayer2, 8), true},
		"overlays with one uplink":      {blue, link("red", TopologyLayer2, 7), false},
		"an overlay and its uplink":     {blue, lan, false},
		"a name with a new topology":    {blue, link("blue", TopologyLocalnet, 7), false},
		"unknown links":                 {NIC{}, NIC{}, false},
	} {
		if test.a.SameLink(test.b) != test.want || test.b.SameLink(test.a) != test.want {
			t.Errorf("%s: want %v", name, test.want)
		}
	}
}

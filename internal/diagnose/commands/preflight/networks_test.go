// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

package preflight

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/internal/installation"
)

func TestMistakenNADs(t *testing.T) {
	text := Analyze(Cluster{NADs: []NAD{
		{Name: "shop/lan", Config: `{"name":"lan","type":"ovn-dhcp","netAttachDefName":"shop/lan","topology":"localnet","vlan":310,"bridge":"br0","ipam":{"type":"dhcp"}}`},
		{Name: "shop/other", Config: `{"name":"other","type":"bridge","vlan":310,"ipam":{"type":"dhcp"}}`},
	}}, Options{}).Text()
	contains(t, text, "Correct NetworkAttachmentDefinition shop/lan", `did you mean "vlanID"?`, `no effect: "bridge"`)
	if strings.Contains(text, "shop/other") {
		t.Errorf("the report names another plugin's network:\n%s", text)
	}
}

func TestLayer2NADs(t *testing.T) {
	c := Cluster{NADs: []NAD{{Name: "shop/blue", Config: `{"name":"blue","type":"ovn-dhcp","netAttachDefName":"shop/blue","topology":"layer2","subnets":"10.50.0.0/24",
		"physicalNetworkName":"physnet","ipam":{"type":"dhcp","relay":{"server":"10.2.0.2","address":"10.1.192.50/24","nextHop":"10.1.192.1","nodes":["gw1","gw2"]}}}`}}}
	text := Analyze(c, Options{}).Text()
	contains(t, text, "shop/blue needs OVN 24.09 or later, and physical network physnet on gw1, gw2")
	if strings.Contains(text, "NetworkAttachmentDefinition shop/blue") {
		t.Errorf("the report wants a valid network changed:\n%s", text)
	}
	c.OVNKubernetes = installation.OVNKubernetes{Evidence: "node gw1", Zones: installation.ZonePerNode}
	contains(t, Analyze(c, Options{}).Text(), "shop/blue needs OVN 25.03 or later")
	c.OVNKubernetes.Zones = installation.MultiNodeZones
	contains(t, Analyze(c, Options{}).Text(), "Change NetworkAttachmentDefinition shop/blue to topology localnet")
}

func TestDHCPNetworksOfOVNKubernetes(t *testing.T) {
	const config = `{"name":"lan","type":"ovn-k8s-cni-overlay","netAttachDefName":"shop/lan","topology":"localnet","macSecurityMode":"disabled","ipam":{"type":"dhcp"}}`
	c := Cluster{NADs: []NAD{{Name: "shop/lan", Config: config}}}
	contains(t, Analyze(c, Options{}).Text(), `macSecurityMode: "disabled" is ignored`)

	c.OVNKubernetes = installation.OVNKubernetes{Evidence: "node gw1", Zones: installation.ZonePerNode}
	text := Analyze(c, Options{}).Text()
	contains(t, text, "left to OVN-Kubernetes: shop/lan")
	if strings.Contains(text, "Correct NetworkAttachmentDefinition") {
		t.Errorf("the report wants a network of OVN-Kubernetes changed:\n%s", text)
	}
}

func TestLabelledNetworks(t *testing.T) {
	c := Cluster{OVNKubernetes: installation.OVNKubernetes{Evidence: "node gw1", Zones: installation.ZonePerNode}}
	contains(t, Analyze(c, Options{}).Text(), "not possible without MutatingAdmissionPolicy")
	c.MutatesByPolicy = true
	contains(t, Analyze(c, Options{}).Text(), "--set labelledNetworks=true")
	c.NADs = []NAD{{Name: "shop/lan", IsLabelled: true, Config: `{"type":"ovn-k8s-cni-overlay"}`}}
	contains(t, Analyze(c, Options{}).Text(), "Delete the network of NetworkAttachmentDefinition shop/lan")
}

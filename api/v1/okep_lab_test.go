// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package v1

import (
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

// TestOKEPValidationRules checks the three rules of OKEP-6224 for ipam.mode DHCP.
func TestOKEPValidationRules(t *testing.T) {
	server := kube.New(t, kube.Options{})
	if err := server.InstallCRDs(t.Context()); err != nil {
		t.Fatal(err)
	}
	const localnet = `"topology": "Localnet", "localnet": {"ipam": {"mode": "DHCP"}, "physicalNetworkName": "physnet", `
	const layer2 = `"topology": "Layer2", "layer2": {"ipam": {"mode": "DHCP"}, `
	for network, refusal := range map[string]string{
		localnet + `"role": "Secondary"}`:                              "",
		localnet + `"role": "Primary"}`:                                `role: Unsupported value: "Primary"`,
		localnet + `"role": "Secondary", "subnets": ["192.0.2.0/24"]}`: "subnets is required when ipam.mode is Enabled or unset, and forbidden otherwise",
		layer2 + `"role": "Secondary"}`:                                "ipam.mode DHCP is for topology Localnet only",
	} {
		checkNetworkSpec(t, server, network, refusal)
	}
}

// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package examples

import (
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

func TestExamples(t *testing.T) {
	c := newChecker(t)
	for _, file := range filesWithExamples(t) {
		for _, e := range examplesIn(t, file) {
			if err := c.check(e); err != nil {
				t.Errorf("%s:%d: %v", strings.TrimPrefix(file, root), e.line, err)
			}
		}
	}
	t.Logf("checked %v", c.checked)
	for _, kind := range []string{"Pod", "NetworkAttachmentDefinition", "ClusterUserDefinedNetwork", "MultiNetworkPolicy", "NetworkQoS", kindValues, kindPodNetworks} {
		if c.checked[kind] == 0 {
			t.Errorf("found no example of kind %s", kind)
		}
	}
	t.Run("mistakes are found", func(t *testing.T) { testMistakes(t, c) })
}

// testMistakes puts a mistake into a real example, and expects an error that names it.
func testMistakes(t *testing.T, c *checker) {
	for _, test := range []struct{ file, right, wrong, want string }{
		{"docs/reference/configuration.md", `"vlanID"`, `"vlan"`, "vlanID"},
		{"docs/reference/configuration.md", `"vlanID"`, `"colour"`, "colour"},
		{"docs/reference/configuration.md", `"mac"`, `"macAddress"`, "macAddress"},
		{"docs/reference/configuration.md", `"42"}`, `"42",}`, "invalid character"},
		{"docs/guides/networks.md", "id: 310", "id: 5001", "5001"},
		{"docs/guides/networks.md", "role: Secondary", "role: Secondary\n      role: Secondary", "already set"},
		{"docs/guides/ipv6.md", "ipv6: auto", "ipv6: always", "always"},
		{"docs/guides/ipv6.md", "ipam/ipv6", "ipam/ip6", "ip6"},
		{"docs/installation/kubernetes.md", "repository:", "repo:", "repo"},
		{"docs/guides/fixed-address.md", "hostname:", "hostName:", "hostName"},
		{"docs/guides/trunks.md", `["dmz"]`, `["d_mz"]`, "d_mz"},
		{"docs/guides/virtual-ips.md", "10.1.192.30", "10.1.192.300", "10.1.192.300"},
		{"docs/guides/import-vms.md", "10.1.192.0/24", "10.1.193.0/24", "10.1.193.0/24"},
		{"deploy/examples/static-address.yaml", "subnet:", "subnets:", "subnets"},
		{"docs/reference/diagnostics.md", `"expires"`, `"expiry"`, "expiry"},
		{"deploy/examples/multi-network-policy.yaml", "policy-for", "policyfor", "policy-for"},
		{"deploy/examples/network-qos.yaml", "dscp:", "DSCP:", "DSCP"},
		{"deploy/examples/network-qos.yaml", "kind: NetworkQoS", "kind: NetworkQos", "NetworkQos"},
	} {
		var err error
		for _, e := range examplesIn(t, root+test.file) {
			if err == nil && strings.Contains(e.text, test.right) {
				e.text = strings.ReplaceAll(e.text, test.right, test.wrong)
				err = c.check(e)
			}
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s with %q instead of %q: got %v, want an error with %q", test.file, test.wrong, test.right, err, test.want)
		}
	}
}

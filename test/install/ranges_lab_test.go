// Copyright The ovn-dhcp-ipam Authors
// SPDX-License-Identifier: Apache-2.0

//go:build lab

package install

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ovn-dhcp-ipam/ovn-dhcp-ipam/test/kube"
)

func rangeValue(network, addresses, subnet, gateway string) string {
	return fmt.Sprintf(`--set-json=staticRanges=[{"network":%q,"range":%q,"subnet":%q,"gateway":%q,"namespaces":["a"]}]`, network, addresses, subnet, gateway)
}

func TestChartChecksSubnets(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ addresses, subnet, gateway, want string }{
		{"10.1.192.10 - 10.1.193.49", "10.1.192.1/23", "10.1.193.254", ""},
		{"10.1.192.16/28", "0.0.0.0/0", "", ""},
		{"2001:DB8::10-2001:0db8:0:0::20", "2001:db8::/64", "", ""},
		{"2001::1:0:0:0:10", "2001:0:0:1::/64", "", ""},
		{"10.1.192.10-10.1.192.49", "10.1.193.0/24", "", "staticRanges[0].subnet"},
		{"10.1.192.10-10.1.192.128", "10.1.192.0/25", "", "staticRanges[0].subnet"},
		{"10.1.192.0/23", "10.1.192.0/24", "", "staticRanges[0].subnet"},
		{"10.1.192.10", "10.1.192.0/240", "", "staticRanges[0].subnet"},
		{"10.1.192.10", "2001:db8::/64", "", "staticRanges[0].subnet"},
		{"2001:db8:1::10", "2001:db8::/64", "", "staticRanges[0].subnet"},
		{"10.1.192.10", "10.1.192.0/24", "10.1.193.1", "staticRanges[0].gateway"},
	} {
		out, err := toolCommand(t, "helm", "template", "chart", rangeValue("lan", c.addresses, c.subnet, c.gateway)).CombinedOutput()
		if (err == nil) != (c.want == "") || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: got %v:\n%.200s", c, err, out)
		}
	}
}

func TestChartNamesUnknownNetwork(t *testing.T) {
	t.Parallel()
	plane := kube.New(t, kube.Options{})
	admin, err := plane.Kubeconfig("admin", "system:masters")
	must(t, err)
	must(t, plane.InstallCRDs(t.Context()))
	tool(t, "kubectl", "--kubeconfig", admin, "create", "namespace", "demo")
	tool(t, "kubectl", "--kubeconfig", admin, "apply", "-f", "examples/network-beside-ovn-kubernetes.yaml")
	for network, want := range map[string]bool{"lan": false, "lna": true} {
		out := tool(t, "helm", "--kubeconfig", admin, "install", "ipam", "chart", "--dry-run=server", rangeValue(network, "10.1.192.10", "10.1.192.0/24", ""))
		if got := strings.Contains(string(out), "staticRanges[0].network"); got != want {
			t.Errorf("network %s: warned is %v, want %v", network, got, want)
		}
	}
}
